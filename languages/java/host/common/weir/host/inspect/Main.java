package weir.host.inspect;

import java.net.URLClassLoader;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import weir.host.function.Channel;
import weir.host.function.ChildProcess;
import weir.host.function.Resolver;
import weir.host.function.Traces;
import weir.host.library.RuntimeLibrary;
import weir.host.library.UserClassLoaders;
import weir.host.table.JarTables;

/**
 * Answers the planner's questions about jars until the socket closes. A question is a JavaQuestion
 * of {@code java.proto} as JSON, with the local jar files in {@code paths}.
 */
public final class Main {
  private List<String> paths;
  private URLClassLoader loader;

  private Main() {}

  public static void main(String[] arguments) {
    ChildProcess.run(new Main()::serve);
  }

  private void serve(Channel channel) {
    var json = new ObjectMapper();
    while (true) {
      byte[] question = channel.receive(Channel.SETUP);
      try {
        ObjectNode answer = answer(json.readTree(question));
        channel.send(Channel.BATCH, answer.put("flink_version", RuntimeLibrary.line()).toString());
      } catch (Throwable unexpected) {
        channel.send(Channel.ERROR, Traces.explain(unexpected));
      }
    }
  }

  private ObjectNode answer(JsonNode question) throws Exception {
    List<String> wanted = new ArrayList<>();
    question.path("paths").forEach(path -> wanted.add(path.asText()));
    useJars(wanted);
    if (question.hasNonNull("call")) {
      return new Resolver(loader, new Configuration()).describe(question.get("call"));
    }
    RuntimeLibrary.initializeFileSystems(new Configuration());
    return JarTables.describe(question.required("table"), loader);
  }

  private void useJars(List<String> wanted) {
    if (!wanted.equals(paths)) {
      // The previous loader stays open: libraries keep the one that they first saw.
      loader = UserClassLoaders.ofPaths(wanted, new Configuration());
      paths = wanted;
    }
    Thread.currentThread().setContextClassLoader(loader);
  }
}
