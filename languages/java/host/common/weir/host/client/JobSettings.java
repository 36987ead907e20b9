package weir.host.client;

import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.ExecutionConfig;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.RestartStrategyOptions;
import org.apache.flink.runtime.jobgraph.JobGraph;
import weir.host.bridge.Messages.JobDescription;

/** The settings of a job that Weir itself applies, under their current keys. */
final class JobSettings {
  /** Programs use huge intervals to get only a final checkpoint, which would overflow timers. */
  private static final Duration INTERVAL_MAX = Duration.ofDays(3650);

  private static final List<ConfigOption<?>> OPTIONS =
      List.of(
          CheckpointingOptions.CHECKPOINTING_TIMEOUT,
          CheckpointingOptions.MIN_PAUSE_BETWEEN_CHECKPOINTS,
          CheckpointingOptions.TOLERABLE_FAILURE_NUMBER,
          CheckpointingOptions.EXTERNALIZED_CHECKPOINT_RETENTION,
          CheckpointingOptions.MAX_RETAINED_CHECKPOINTS,
          CheckpointingOptions.CHECKPOINTS_DIRECTORY,
          CheckpointingOptions.SAVEPOINT_DIRECTORY,
          RestartStrategyOptions.RESTART_STRATEGY,
          RestartStrategyOptions.RESTART_STRATEGY_FIXED_DELAY_ATTEMPTS,
          RestartStrategyOptions.RESTART_STRATEGY_FIXED_DELAY_DELAY,
          RestartStrategyOptions.RESTART_STRATEGY_FAILURE_RATE_MAX_FAILURES_PER_INTERVAL,
          RestartStrategyOptions.RESTART_STRATEGY_FAILURE_RATE_FAILURE_RATE_INTERVAL,
          RestartStrategyOptions.RESTART_STRATEGY_FAILURE_RATE_DELAY,
          RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_INITIAL_BACKOFF,
          RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_MAX_BACKOFF,
          RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_BACKOFF_MULTIPLIER,
          RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_RESET_BACKOFF_THRESHOLD,
          RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_JITTER_FACTOR,
          RestartStrategyOptions.RESTART_STRATEGY_EXPONENTIAL_DELAY_ATTEMPTS,
          ConfigOptions.key("execution.state-recovery.allow-repeated-output")
              .booleanType()
              .noDefaultValue());

  private JobSettings() {}

  static void writeTo(JobDescription job, JobGraph graph, ClassLoader userCode) throws IOException {
    Configuration configuration = new Configuration(graph.getJobConfiguration());
    try {
      ExecutionConfig execution = graph.getSerializedExecutionConfig().deserializeValue(userCode);
      job.parallelism(Math.max(0, execution.getParallelism()));
      FlinkLine.addLegacySettings(graph, execution, userCode, configuration);
    } catch (ClassNotFoundException cause) {
      throw new IOException("cannot read the job's execution configuration", cause);
    }
    Map<String, String> settings = new HashMap<>();
    for (ConfigOption<?> option : OPTIONS) {
      configuration.getOptional(option).ifPresent(it -> settings.put(option.key(), text(it)));
    }
    settings.put(CheckpointingOptions.CHECKPOINTING_INTERVAL.key(), intervalMs(graph) + " ms");
    job.settings(settings).defaultInterval(WeirEnvironment.hasDefaultInterval(configuration));
  }

  private static long intervalMs(JobGraph graph) {
    if (!graph.isCheckpointingEnabled()) {
      return 0;
    }
    var checkpoints = graph.getCheckpointingSettings().getCheckpointCoordinatorConfiguration();
    return Math.min(checkpoints.getCheckpointInterval(), INTERVAL_MAX.toMillis());
  }

  private static String text(Object value) {
    if (value instanceof Duration duration) {
      return duration.toMillis() + " ms";
    }
    return value instanceof Enum<?> constant ? constant.name() : value.toString();
  }
}
