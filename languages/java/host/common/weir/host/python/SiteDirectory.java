package weir.host.python;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.flink.configuration.Configuration;

/**
 * A directory for Python's search path, whose {@code sitecustomize} module makes the runtime
 * properties appear at MSF's {@code /etc/flink/application_properties.json}.
 */
record SiteDirectory(Path directory) {
  static final String PYTHON_PATH = "python.pythonpath";
  private static final String NAME_ON_CLIENT = "/weir-python-site";
  private static final String MODULE = "sitecustomize.py";

  /** {@code properties} is JSON, or empty. */
  void fill(String properties) throws IOException {
    try (InputStream module = SiteDirectory.class.getResourceAsStream(MODULE)) {
      Files.copy(module, directory.resolve(MODULE));
    }
    Path file = directory.resolve("application_properties.json");
    Files.writeString(file, properties.isEmpty() ? "[]" : properties);
  }

  /** The search path of the settings, with this directory in place of the one that main() had. */
  String searchPath(Configuration settings) {
    Stream<String> others =
        Stream.of(settings.getString(PYTHON_PATH, "").split(File.pathSeparator))
            .filter(entry -> !entry.isEmpty() && !entry.endsWith(NAME_ON_CLIENT));
    return Stream.concat(Stream.of(directory.toString()), others)
        .collect(Collectors.joining(File.pathSeparator));
  }

  /** The exception that has ended the program, if there was one. */
  Optional<String> traceback() throws IOException {
    Path file = directory.resolve("traceback.txt");
    return Files.exists(file) ? Optional.of(Files.readString(file).strip()) : Optional.empty();
  }
}
