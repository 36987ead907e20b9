package weir.host.client;

import org.apache.flink.api.common.ExecutionConfig;
import org.apache.flink.api.common.functions.Function;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.PipelineExecutorServiceLoader;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.streaming.api.functions.source.legacy.ParallelSourceFunction;
import org.apache.flink.streaming.api.functions.source.legacy.SourceFunction;

/** What the client does differently for Flink 2.3. */
@SuppressWarnings("deprecation") // Programs still use SourceFunction.
final class FlinkLine {
  private FlinkLine() {}

  static boolean isNonParallelSource(Function function) {
    return function instanceof SourceFunction && !(function instanceof ParallelSourceFunction);
  }

  /** Flink 2 keeps all settings in the configuration. */
  static void addLegacySettings(
      JobGraph graph, ExecutionConfig execution, ClassLoader userCode, Configuration settings)
      throws ClassNotFoundException {}

  /** Flink 2 has no DataSet API. */
  static void installLegacyEnvironment(
      PipelineExecutorServiceLoader executors, Configuration settings, ClassLoader userCode) {}
}
