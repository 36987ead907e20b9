import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import javax.tools.JavaCompiler;
import javax.tools.StandardJavaFileManager;
import javax.tools.ToolProvider;

/**
 * Compiles directories with all warnings as errors, in one JVM. Run it through java-lint.sh.
 *
 * <p>Arguments: OUTPUT VERSION=CLASS_PATH... -- HOST PROGRAM...
 */
final class JavaLint {
  private static final JavaCompiler JAVAC = ToolProvider.getSystemJavaCompiler();

  /** Users may need Java 17, which Flink targets, for the libraries in their programs. */
  private static final String HOST_RELEASE = "17";

  private JavaLint() {}

  public static void main(String[] array) throws IOException {
    List<String> args = List.of(array);
    int separator = args.indexOf("--");
    boolean passed = true;
    for (String library : args.subList(1, separator)) {
      String[] parts = library.split("=", 2);
      Path output = Path.of(args.get(0), parts[0]);
      passed &= check(parts[0], parts[1], args.subList(separator + 1, args.size()), output);
    }
    System.exit(passed ? 0 : 1);
  }

  /** The first directory is the host, whose classes the test programs may use. */
  private static boolean check(String version, String jars, List<String> directories, Path output)
      throws IOException {
    Path host = output.resolve("host");
    String classPath = host + File.pathSeparator + jars;
    boolean passed = true;
    try (StandardJavaFileManager files = JAVAC.getStandardFileManager(null, null, null)) {
      for (String directory : directories) {
        List<Path> sources = sources(Path.of(directory), version);
        boolean isHost = directory.equals(directories.getFirst());
        Path classes = isHost ? host : output.resolve("programs");
        Files.createDirectories(classes);
        if (!sources.isEmpty()
            && !compile(files, sources, isHost ? HOST_RELEASE : "25", classPath, classes)) {
          System.err.println(directory + " does not compile cleanly for Flink " + version);
          passed = false;
        }
      }
    }
    return passed;
  }

  private static boolean compile(
      StandardJavaFileManager files,
      List<Path> sources,
      String release,
      String classPath,
      Path classes) {
    List<String> options =
        List.of(
            "--release",
            release,
            "-Xlint:all",
            "-Werror",
            "-proc:none",
            "-cp",
            classPath,
            "-d",
            classes.toString());
    return JAVAC
        .getTask(null, files, null, options, null, files.getJavaFileObjectsFromPaths(sources))
        .call();
  }

  /** Omits build output, and the directories named flink-VERSION of other versions. */
  private static List<Path> sources(Path directory, String version) throws IOException {
    String omitted = "(.*/)?(target|flink-(?!" + version + "/)[0-9.]+)/.*";
    try (Stream<Path> paths = Files.walk(directory)) {
      return paths
          .filter(path -> path.toString().endsWith(".java"))
          .filter(path -> !directory.relativize(path).toString().matches(omitted))
          .toList();
    }
  }
}
