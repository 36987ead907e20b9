package weir.host.runtime.job;

import org.apache.flink.runtime.jobgraph.InputOutputFormatVertex;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.runtime.operators.sink.CommitterOperatorFactory;
import weir.host.runtime.protocol.AttemptSpec;

/** A vertex as the plan describes it and as this attempt runs it. */
public record Vertex(JobVertex plan, AttemptSpec.Vertex spec) {
  public int id() {
    return spec.id();
  }

  public int parallelism() {
    return spec.parallelism();
  }

  public int maxParallelism() {
    return spec.maxParallelism();
  }

  /** Whether the chain has the committer of a sink. */
  public boolean commits(ClassLoader loader) {
    return new StreamConfig(plan.getConfiguration())
        .getTransitiveChainedTaskConfigsWithSelf(loader).values().stream()
            .anyMatch(
                config ->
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
