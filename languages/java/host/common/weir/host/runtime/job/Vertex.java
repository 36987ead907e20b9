package weir.host.runtime.job;

import java.util.List;
import org.apache.flink.runtime.jobgraph.InputOutputFormatVertex;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.runtime.operators.sink.CommitterOperatorFactory;
import weir.host.runtime.protocol.AttemptSpec;

/** A vertex of the plan, at the parallelism of this attempt, which may differ from the plan's. */
public record Vertex(
    JobVertex plan,
    int id,
    int parallelism,
    int maxParallelism,
    List<AttemptSpec.Operator> operators) {
  /** Whether the chain has the committer of a sink. */
  public boolean commits(ClassLoader loader) {
    return new StreamConfig(plan.getConfiguration())
        .getTransitiveChainedTaskConfigsWithSelf(loader).values().stream()
            .anyMatch(config ->
                CommitterOperatorFactory.class.equals(
                    config.getStreamOperatorFactoryClass(loader)));
  }

  /** Whether its head is a SourceFunction. */
  public boolean hasSourceFunction() {
    return plan.getInvokableClassName().endsWith(".SourceStreamTask");
  }

  /** Whether it has an input or output format, which Flink prepares and finalizes centrally. */
  public boolean hasFormats() {
    return plan instanceof InputOutputFormatVertex;
  }
}
