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

  private static final String PROPERTIES_CLASS =
      "com.amazonaws.services.kinesisanalytics.runtime.KinesisAnalyticsRuntime";

  private UserClassLoaders() {}

  /** Returns Flink's user code class loader, which is child-first unless configured otherwise. */
  public static URLClassLoader create(List<URL> jars, Configuration configuration) {
    return create(jars, configuration, UserClassLoaders.class.getClassLoader());
  }

  private static URLClassLoader create(
      List<URL> jars, Configuration configuration, ClassLoader parent) {
    Configuration adjusted = new Configuration(configuration);
    configure(jars, adjusted);
    return FlinkUserCodeClassLoaders.create(jars.toArray(URL[]::new), parent, adjusted);
  }

  /** As {@link #create}, for the local jar files of a native job. */
  public static URLClassLoader ofPaths(List<String> paths, Configuration configuration) {
    try {
      List<URL> jars = new ArrayList<>();
      for (String path : paths) {
        jars.add(Path.of(path).toUri().toURL());
      }
      jars.add(RuntimeLibrary.hadoopAdapterJar().toUri().toURL());
      // A jar may have its own copy of the class.
      var option = CoreOptions.ALWAYS_PARENT_FIRST_LOADER_PATTERNS_ADDITIONAL;
      List<String> patterns = new ArrayList<>(configuration.get(option));
      patterns.add(PROPERTIES_CLASS);
      return create(jars, new Configuration(configuration).set(option, patterns), new Guard());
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

  /** A native job has no runtime properties, so code that reads them would use its defaults. */
  private static final class Guard extends ClassLoader {
    Guard() {
      super(UserClassLoaders.class.getClassLoader());
    }

    @Override
    protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
      if (name.equals(PROPERTIES_CLASS)) {
        // An Error, because callers often catch Exception and go on.
        throw new LinkageError(
            "a native job cannot use KinesisAnalyticsRuntime; pass the values as arguments or job"
                + " parameters, or set 'table.exec.planner' to 'flink'",
            new NeedsFlink("its Java code reads runtime properties"));
      }
      return super.loadClass(name, resolve);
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
