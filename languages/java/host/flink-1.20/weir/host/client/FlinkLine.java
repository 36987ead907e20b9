package weir.host.client;

import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_BACKOFF_MULTIPLIER;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_INITIAL_BACKOFF;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_JITTER_FACTOR;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_MAX_BACKOFF;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_RESET_BACKOFF_THRESHOLD;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_FAILURE_RATE_DELAY;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_FAILURE_RATE_FAILURE_RATE_INTERVAL;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_FAILURE_RATE_MAX_FAILURES_PER_INTERVAL;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_FIXED_DELAY_ATTEMPTS;
import static org.apache.flink.configuration.RestartStrategyOptions.RESTART_STRATEGY_FIXED_DELAY_DELAY;

import java.io.IOException;
import org.apache.flink.api.common.ExecutionConfig;
import org.apache.flink.api.common.functions.Function;
import org.apache.flink.api.common.restartstrategy.RestartStrategies;
import org.apache.flink.client.program.ContextEnvironment;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.PipelineExecutorServiceLoader;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.state.filesystem.AbstractFileStateBackend;
import org.apache.flink.runtime.state.storage.FileSystemCheckpointStorage;
import org.apache.flink.streaming.api.functions.source.ParallelSourceFunction;
import org.apache.flink.streaming.api.functions.source.SourceFunction;
import org.apache.flink.util.SerializedValue;

/** What the client does differently for Flink 1.20. */
@SuppressWarnings("deprecation") // Programs still use these APIs.
final class FlinkLine {
  private FlinkLine() {}

  static boolean isNonParallelSource(Function function) {
    return function instanceof SourceFunction && !(function instanceof ParallelSourceFunction);
  }

  /** Adds the settings that a program makes with objects, which the configuration lacks. */
  static void addLegacySettings(
      JobGraph graph, ExecutionConfig execution, ClassLoader userCode, Configuration settings)
      throws IOException, ClassNotFoundException {
    var checkpoints = graph.getCheckpointingSettings();
    if (read(checkpoints.getDefaultCheckpointStorage(), userCode)
        instanceof FileSystemCheckpointStorage storage) {
      settings.set(
          CheckpointingOptions.CHECKPOINTS_DIRECTORY, storage.getCheckpointPath().toString());
    } else if (read(checkpoints.getDefaultStateBackend(), userCode)
            instanceof AbstractFileStateBackend backend
        && backend.getCheckpointPath() != null) {
      settings.set(
          CheckpointingOptions.CHECKPOINTS_DIRECTORY, backend.getCheckpointPath().toString());
    }
    addRestartStrategy(execution.getRestartStrategy(), settings);
  }

  /**
   * Without this, a DataSet program would try to start a Flink cluster instead of being refused.
   */
  static void installLegacyEnvironment(
      PipelineExecutorServiceLoader executors, Configuration settings, ClassLoader userCode) {
    ContextEnvironment.setAsContext(executors, settings, userCode, false, true);
  }

  private static Object read(SerializedValue<?> value, ClassLoader userCode)
      throws IOException, ClassNotFoundException {
    return value == null ? null : value.deserializeValue(userCode);
  }

  private static void addRestartStrategy(Object strategy, Configuration settings) {
    if (strategy instanceof RestartStrategies.NoRestartStrategyConfiguration) {
      settings.set(RESTART_STRATEGY, "none");
    } else if (strategy instanceof RestartStrategies.FixedDelayRestartStrategyConfiguration it) {
      settings
          .set(RESTART_STRATEGY, "fixed-delay")
          .set(RESTART_STRATEGY_FIXED_DELAY_ATTEMPTS, it.getRestartAttempts())
          .set(RESTART_STRATEGY_FIXED_DELAY_DELAY, it.getDurationBetweenAttempts());
    } else if (strategy instanceof RestartStrategies.FailureRateRestartStrategyConfiguration it) {
      settings
          .set(RESTART_STRATEGY, "failure-rate")
          .set(RESTART_STRATEGY_FAILURE_RATE_MAX_FAILURES_PER_INTERVAL, it.getMaxFailureRate())
          .set(RESTART_STRATEGY_FAILURE_RATE_FAILURE_RATE_INTERVAL, it.getFailureIntervalDuration())
          .set(RESTART_STRATEGY_FAILURE_RATE_DELAY, it.getDurationBetweenAttempts());
    } else if (strategy
        instanceof RestartStrategies.ExponentialDelayRestartStrategyConfiguration it) {
      settings
          .set(RESTART_STRATEGY, "exponential-delay")
          .set(RESTART_STRATEGY_EXPONENTIAL_DELAY_INITIAL_BACKOFF, it.getInitialBackoffDuration())
          .set(RESTART_STRATEGY_EXPONENTIAL_DELAY_MAX_BACKOFF, it.getMaxBackoffDuration())
          .set(RESTART_STRATEGY_EXPONENTIAL_DELAY_BACKOFF_MULTIPLIER, it.getBackoffMultiplier())
          .set(RESTART_STRATEGY_EXPONENTIAL_DELAY_JITTER_FACTOR, it.getJitterFactor())
          .set(
              RESTART_STRATEGY_EXPONENTIAL_DELAY_RESET_BACKOFF_THRESHOLD,
              it.getResetBackoffDurationThreshold());
    }
  }
}
