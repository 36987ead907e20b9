package weir.host.client;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Frame;
import weir.host.library.RuntimeLibrary;

/**
 * One run of a program, as the {@code weir} command has requested it. The messages are defined in
 * {@code cli/src/code/program/messages.rs}.
 */
final class Session {
  private final Endpoint endpoint;
  private final JsonNode launch;

  Session(Endpoint endpoint) {
    this.endpoint = endpoint;
    this.launch = endpoint.call(Frame.header("launch")).header();
  }

  /** Throws {@link WeirException} if the command or the cluster refuses the request. */
  Frame call(JsonNode request, byte[]... payloads) {
    Frame reply = endpoint.call(request, payloads);
    if (reply.header().hasNonNull("refused")) {
      throw new WeirException(reply.header().get("refused").asText());
    }
    return reply;
  }

  /** Returns when the command has finished with the program's jobs. */
  void awaitClose() {
    endpoint.next();
  }

  /** Empty if the manifest of the first jar names it. */
  String mainClass() {
    return launch.path("main_class").asText();
  }

  /** The name of the user's file. */
  String programName() {
    return launch.path("name").asText();
  }

  List<String> arguments() {
    return texts("arguments");
  }

  List<Path> jars() {
    return texts("jars").stream().map(Path::of).toList();
  }

  /** {@link #jars}, and those of the runtime library that are not on the JVM's class path. */
  List<Path> classPath() {
    List<Path> all = new ArrayList<>(jars());
    if (launch.path("python").asBoolean()) {
      all.add(RuntimeLibrary.pythonJar());
    }
    return all;
  }

  boolean followsTables() {
    return launch.path("follows_tables").asBoolean();
  }

  boolean describesAllTables() {
    return launch.path("describes_all_tables").asBoolean();
  }

  String properties() {
    return launch.path("properties").asText();
  }

  Path scratch() {
    return Path.of(launch.path("scratch").asText());
  }

  Configuration configuration() {
    Configuration configuration = new Configuration();
    JsonNode settings = launch.path("settings");
    settings
        .fieldNames()
        .forEachRemaining(key -> configuration.setString(key, settings.get(key).asText()));
    return configuration;
  }

  private List<String> texts(String field) {
    List<String> texts = new ArrayList<>();
    launch.path(field).forEach(item -> texts.add(item.asText()));
    return texts;
  }
}
