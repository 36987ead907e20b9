package weir.host.runtime;

import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.tasks.JobCheckpointingSettings;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.SimpleOperatorFactory;
import weir.host.runtime.protocol.UnsupportedFeatureException;

/** Refuses, at submission, the features of Flink that Weir does not have. */
public final class Unsupported {
  private static final String QUERYABLE_STATE = "org.apache.flink.streaming.api.functions.query";

  private Unsupported() {}

  public static void check(StreamGraph graph) {
    for (StreamNode node : graph.getStreamNodes()) {
      Class<?> task = node.getJobVertexClass();
      if (task != null && task.getSimpleName().startsWith("StreamIteration")) {
        throw new UnsupportedFeatureException(
            "iterations (DataStream.iterate)",
            node.getOperatorName(),
            "Feed the records back through an external system, such as a Kafka topic.");
      }
      if (node.getOperatorFactory() instanceof SimpleOperatorFactory<?> factory
          && factory.getOperator().getClass().getPackageName().equals(QUERYABLE_STATE)) {
        throw new UnsupportedFeatureException(
            "queryable state",
            node.getOperatorName(),
            "Write the values to an external store instead.");
      }
    }
  }

  public static void check(JobGraph graph, ClassLoader loader) {
    JobCheckpointingSettings settings = graph.getCheckpointingSettings();
    if (settings != null && settings.getMasterHooks() != null) {
      throw new UnsupportedFeatureException(
          "master checkpoint hooks (WithMasterCheckpointHook, ExternallyInducedSource)",
          graph.getName(),
          "Use a source that implements the Source interface.");
    }
    if (!graph.getJobStatusHooks().isEmpty()) {
      throw new UnsupportedFeatureException(
          "job status hooks",
          graph.getName(),
          "For CREATE TABLE AS, set 'table.rtas-ctas.atomicity-enabled' to false.");
    }
  }
}
