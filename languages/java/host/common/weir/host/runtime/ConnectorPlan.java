package weir.host.runtime;

import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.flink.configuration.Configuration;
import weir.host.bridge.Frame;
import weir.host.bridge.Messages.Report;
import weir.host.bridge.Messages.ToAttempt;
import weir.host.runtime.protocol.AttemptSpec;
import weir.host.table.JarTables;

/**
 * The plan of a mixed job's connectors. It holds secrets, so it is made for each attempt and never
 * stored. Connectors put random IDs into it, so the JVM with slot 0 makes it for all.
 */
final class ConnectorPlan {
  /** Any interval makes sinks wait for the final checkpoint. Only Weir triggers checkpoints. */
  private static final Duration NOMINAL_INTERVAL = Duration.ofDays(1);

  private ConnectorPlan() {}

  /** Empty if the attempt is closed first. */
  static Optional<byte[]> obtain(AttemptSpec spec, ClassLoader loader) throws IOException {
    if (spec.slots().get(0) != spec.jvm()) {
      return receive(spec);
    }
    JobLoader.initializeFileSystems(spec, new Configuration());
    byte[] plan = JarTables.translate(spec.jarTables(), settings(spec), loader);
    for (int jvm : Set.copyOf(spec.slots())) {
      if (jvm != spec.jvm()) {
        spec.endpoint().call(new Report().sendTo(jvm), plan);
      }
    }
    return Optional.of(plan);
  }

  /** Only the JVM with slot 0 writes to this one, and the plan is its first message. */
  private static Optional<byte[]> receive(AttemptSpec spec) {
    Frame frame = spec.endpoint().next();
    if (frame == null) {
      return Optional.empty();
    }
    return switch (new ToAttempt(frame.message()).kind()) {
      case FINISH, CANCEL -> Optional.empty();
      default -> Optional.of(frame.payloads().get(0));
    };
  }

  private static Map<String, String> settings(AttemptSpec spec) {
    Map<String, String> settings = new HashMap<>();
    settings.put("pipeline.name", spec.jobName());
    settings.put("parallelism.default", Integer.toString(spec.slots().size()));
    if (spec.checkpointing()) {
      long intervalMs =
          spec.periodicCheckpoints() ? spec.checkpointIntervalMs() : NOMINAL_INTERVAL.toMillis();
      settings.put("execution.checkpointing.interval", intervalMs + " ms");
    }
    return settings;
  }
}
