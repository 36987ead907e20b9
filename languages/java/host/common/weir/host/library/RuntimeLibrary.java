package weir.host.library;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.stream.Stream;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.CoreOptions;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.plugin.DefaultPluginManager;
import org.apache.flink.core.plugin.DirectoryBasedPluginFinder;
import org.apache.flink.core.plugin.PluginManager;
import org.apache.flink.runtime.util.EnvironmentInformation;
import org.apache.flink.util.TemporaryClassLoaderContext;

/** The runtime library that this JVM was started with. */
public final class RuntimeLibrary {
  private static PluginManager plugins;
  private static Map<String, String> fileSystemSettings;

  private RuntimeLibrary() {}

  /** Returns the Flink line, such as {@code 1.20}. */
  public static String line() {
    return property("weir.flink.line");
  }

  /** Returns the Java part of PyFlink, which is not on the class path. */
  public static Path pythonJar() {
    return optionalJar("flink-python");
  }

  /**
   * Returns Flink's Hadoop utilities. They belong on the user class path, because the JVM's own
   * class loader cannot see the Hadoop that a program includes.
   */
  public static Path hadoopAdapterJar() {
    return optionalJar("flink-hadoop-fs");
  }

  private static Path optionalJar(String artifact) {
    String name = artifact + "-" + EnvironmentInformation.getVersion() + ".jar";
    return directory().resolve("opt").resolve(name);
  }

  /**
   * Registers Flink's file systems, including the S3 plugin. Does nothing if their settings have
   * not changed, because Flink discards its open file systems without closing them.
   */
  public static synchronized void initializeFileSystems(Configuration configuration) {
    Map<String, String> settings = new TreeMap<>(configuration.toMap());
    settings.keySet().removeIf(key -> !isFileSystemSetting(key));
    S3Defaults.addTo(settings);
    if (settings.equals(fileSystemSettings)) {
      return;
    }
    // A file system in a program's jar would outlive that jar's class loader.
    TemporaryClassLoaderContext context =
        TemporaryClassLoaderContext.of(RuntimeLibrary.class.getClassLoader());
    try (context) {
      FileSystem.initialize(Configuration.fromMap(settings), plugins());
    }
    fileSystemSettings = settings;
  }

  private static boolean isFileSystemSetting(String key) {
    return Stream.of("fs.", "s3.", "s3a.", "io.tmp.dirs", "flink.hadoop.")
        .anyMatch(key::startsWith);
  }

  private static PluginManager plugins() {
    if (plugins == null) {
      try {
        plugins =
            new DefaultPluginManager(
                new DirectoryBasedPluginFinder(directory().resolve("plugins")).findPlugins(),
                CoreOptions.getPluginParentFirstLoaderPatterns(new Configuration()));
      } catch (IOException e) {
        throw new UncheckedIOException("Cannot read the plugins of the runtime library", e);
      }
    }
    return plugins;
  }

  private static Path directory() {
    return Path.of(property("weir.flink.library"));
  }

  private static String property(String name) {
    return Objects.requireNonNull(System.getProperty(name), name + " is not set");
  }
}
