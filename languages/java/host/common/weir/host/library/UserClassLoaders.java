package weir.host.library;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.CoreOptions;
import org.apache.flink.util.FlinkUserCodeClassLoaders;

/** Creates the class loader of a program's jars on top of the runtime library. */
public final class UserClassLoaders {
  private static final String SCALA_PREFIX = "scala.";

  /** A class that Scala 2.13 introduced. Scala 3 uses the same standard library. */
  private static final String NEWER_SCALA = "scala/collection/IterableOnce.class";

  private UserClassLoaders() {}

  /** Returns Flink's user code class loader, which is child-first unless configured otherwise. */
  public static URLClassLoader create(List<URL> jars, Configuration configuration) {
    Configuration adjusted = new Configuration(configuration);
    configure(jars, adjusted);
    return FlinkUserCodeClassLoaders.create(
        jars.toArray(URL[]::new), UserClassLoaders.class.getClassLoader(), adjusted);
  }

  /** As {@link #create}, for the local jar files of a native job. */
  public static URLClassLoader ofPaths(List<String> paths, Configuration configuration) {
    try {
      List<URL> jars = new ArrayList<>();
      for (String path : paths) {
        jars.add(Path.of(path).toUri().toURL());
      }
      jars.add(RuntimeLibrary.hadoopAdapterJar().toUri().toURL());
      return create(jars, configuration);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /**
   * Prepares for loading a program. One that includes Scala 2.13 or 3 may use it: by default, Flink
   * loads Scala from the parent, where the runtime library has version 2.12.
   */
  public static void configure(List<URL> jars, Configuration configuration) {
    JdkPackages.openAll();
    if (includes(jars, NEWER_SCALA)) {
      List<String> patterns = configuration.get(CoreOptions.ALWAYS_PARENT_FIRST_LOADER_PATTERNS);
      configuration.set(
          CoreOptions.ALWAYS_PARENT_FIRST_LOADER_PATTERNS,
          patterns.stream().filter(pattern -> !pattern.equals(SCALA_PREFIX)).toList());
    }
  }

  private static boolean includes(List<URL> jars, String resource) {
    try (URLClassLoader loader = new URLClassLoader(jars.toArray(URL[]::new), null)) {
      return loader.findResource(resource) != null;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
