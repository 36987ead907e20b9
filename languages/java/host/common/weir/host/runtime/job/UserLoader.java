package weir.host.runtime.job;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.util.IOUtils;
import org.apache.flink.util.UserCodeClassLoader;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The class loader of a job, and the hooks that run when the job no longer needs it. */
public final class UserLoader implements UserCodeClassLoader {
  private static final Logger LOG = LoggerFactory.getLogger(UserLoader.class);

  private final ClassLoader loader;
  private final List<AutoCloseable> resources;
  private final Map<String, Runnable> releaseHooks = new ConcurrentHashMap<>();

  public UserLoader(ClassLoader loader, List<AutoCloseable> resources) {
    this.loader = loader;
    this.resources = resources;
  }

  @Override
  public ClassLoader asClassLoader() {
    return loader;
  }

  @Override
  public void registerReleaseHookIfAbsent(String name, Runnable hook) {
    releaseHooks.putIfAbsent(name, hook);
  }

  public void release() {
    List<AutoCloseable> steps = new ArrayList<>();
    releaseHooks.values().forEach(hook -> steps.add(hook::run));
    steps.addAll(resources);
    try {
      IOUtils.closeAll(steps, Throwable.class);
    } catch (Throwable cause) {
      LOG.warn("Could not release the program's class loader", cause);
    }
  }
}
