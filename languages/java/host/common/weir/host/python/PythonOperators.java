package weir.host.python;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.operators.SimpleOperatorFactory;
import org.apache.flink.streaming.api.operators.StreamOperatorFactory;

/**
 * Adapts PyFlink's operators to the machine that runs them. Each has its own copy of the settings,
 * and a stored plan must not contain one machine's paths.
 */
public final class PythonOperators {
  private static final String BASE_CLASS =
      "org.apache.flink.streaming.api.operators.python.AbstractPythonFunctionOperator";
  private static final String EXECUTABLE = "python.executable";
  private static final Set<String> ANY_INTERPRETER = Set.of("python", "python3");

  private final ClassLoader userCode;
  private final Class<?> base;
  private final String interpreter;
  private final SiteDirectory site;

  private PythonOperators(ClassLoader userCode, String interpreter, SiteDirectory site)
      throws ClassNotFoundException {
    this.userCode = userCode;
    this.base = Class.forName(BASE_CLASS, false, userCode);
    this.interpreter = interpreter;
    this.site = site;
  }

  /** Must be called before anything reads the graph's operators. */
  public static void localize(
      JobGraph graph, ClassLoader userCode, String interpreter, String properties, Path scratch)
      throws IOException {
    SiteDirectory site = new SiteDirectory(Files.createTempDirectory(scratch, "python-site-"));
    site.fill(properties);
    try {
      var operators = new PythonOperators(userCode, interpreter, site);
      for (JobVertex vertex : graph.getVertices()) {
        operators.localizeChain(new StreamConfig(vertex.getConfiguration()));
      }
    } catch (ReflectiveOperationException cause) {
      throw new IOException("cannot configure the job's Python operators", cause);
    }
  }

  private void localizeChain(StreamConfig head) throws ReflectiveOperationException {
    localizeOperator(head);
    Map<Integer, StreamConfig> chained = head.getTransitiveChainedTaskConfigs(userCode);
    for (StreamConfig config : List.copyOf(chained.values())) {
      localizeOperator(config);
    }
    head.setAndSerializeTransitiveChainedTaskConfigs(chained);
  }

  private void localizeOperator(StreamConfig config) throws ReflectiveOperationException {
    StreamOperatorFactory<?> factory = config.getStreamOperatorFactory(userCode);
    if (!(factory instanceof SimpleOperatorFactory<?> simple)
        || !base.isInstance(simple.getOperator())) {
      return;
    }
    var settings = (Configuration) base.getMethod("getConfiguration").invoke(simple.getOperator());
    if (ANY_INTERPRETER.contains(settings.getString(EXECUTABLE, "python"))) {
      settings.setString(EXECUTABLE, interpreter);
    }
    settings.setString(SiteDirectory.PYTHON_PATH, site.searchPath(settings));
    // A deserialized StreamConfig cannot be written to, but a new one on the same data can.
    StreamConfig writable = new StreamConfig(config.getConfiguration());
    writable.setStreamOperatorFactory(factory);
    writable.serializeAllConfigs();
  }
}
