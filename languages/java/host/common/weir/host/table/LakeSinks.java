package weir.host.table;

import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.operators.StreamOperatorFactory;
import org.apache.flink.streaming.runtime.tasks.OperatorChain;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;
import org.apache.flink.util.FlinkException;
import weir.host.runtime.protocol.AttemptSpec;

/**
 * Keeps the Iceberg or Paimon sink of a subtask restorable. Both record the ID of each committed
 * checkpoint in the table, and after a restore they take all lower IDs as committed.
 */
public final class LakeSinks {
  private static final String ICEBERG = "org.apache.iceberg.flink.sink.";
  private static final String PAIMON = "org.apache.paimon.flink.sink.";
  private static final String ICEBERG_COMMITTER = ICEBERG + "IcebergFilesCommitter";
  private static final String LAST_COMMITTED = "maxCommittedCheckpointId";

  /** It heads a vertex of Iceberg's v2 sink. Flink never commits what it emits at its end. */
  private static final String AGGREGATOR = ICEBERG + "IcebergWriteAggregator";

  private final boolean enabled;
  private boolean rewound;

  public LakeSinks(AttemptSpec spec, JobVertex vertex, ClassLoader loader) {
    if (spec.isMixed()) {
      enabled = spec.checkpointing() && hasOrFollows(vertex, loader, ICEBERG, PAIMON);
    } else {
      enabled =
          spec.periodicCheckpoints()
              && loader.getResource(AGGREGATOR.replace('.', '/') + ".class") != null
              && hasOrFollows(vertex, loader, AGGREGATOR);
    }
  }

  private static boolean hasOrFollows(JobVertex vertex, ClassLoader loader, String... prefixes) {
    StreamConfig head = new StreamConfig(vertex.getConfiguration());
    for (StreamConfig config : head.getTransitiveChainedTaskConfigsWithSelf(loader).values()) {
      StreamOperatorFactory<?> factory = config.getStreamOperatorFactory(loader);
      String name = factory.getStreamOperatorClass(loader).getName();
      if (Stream.of(prefixes).anyMatch(name::startsWith)) {
        return true;
      }
    }
    return vertex.getInputs().stream()
        .anyMatch(edge -> hasOrFollows(edge.getSource().getProducer(), loader, prefixes));
  }

  /**
   * Whether the chain must not see the end of its input, which it would commit with the highest
   * possible ID. The final checkpoint flushes and commits the same rows.
   */
  public boolean hidesEnd() {
    return enabled;
  }

  /** After the restore of an older snapshot, the job uses IDs that the table has already seen. */
  public void beforeSnapshot(OperatorChain<?, ?> chain, long checkpoint) throws FlinkException {
    if (rewound) {
      return;
    }
    rewound = true;
    for (StreamOperatorWrapper<?, ?> wrapper : chain.getAllOperators()) {
      Object operator = wrapper.getStreamOperator();
      try {
        if (enabled || isKnownIcebergCommitter(operator.getClass())) {
          rewind(operator, checkpoint - 1);
        }
      } catch (ReflectiveOperationException | IllegalArgumentException cause) {
        throw new FlinkException(
            "Cannot reset the sink's last committed checkpoint. If the script adds its own Iceberg"
                + " or Paimon jar, use that of `weir flink install --connector`.",
            cause);
      }
    }
  }

  /** A hosted program can bundle any release. */
  private static boolean isKnownIcebergCommitter(Class<?> type) {
    return type.getName().equals(ICEBERG_COMMITTER)
        && FieldUtils.getField(type, LAST_COMMITTED, true) != null;
  }

  private static void rewind(Object operator, long committed) throws ReflectiveOperationException {
    switch (operator.getClass().getName()) {
      case ICEBERG_COMMITTER -> FieldUtils.writeField(operator, LAST_COMMITTED, committed, true);
      case PAIMON + "CommitterOperator" ->
          rewindPaimon(field(field(operator, "committer"), "commit"), committed);
      case PAIMON + "AutoTagForSavepointCommitterOperator" ->
          rewind(field(operator, "commitOperator"), committed);
      default -> {}
    }
  }

  /** Paimon keeps its writer's name across jobs and compares with that writer's latest commit. */
  private static void rewindPaimon(Object tableCommit, long committed)
      throws ReflectiveOperationException {
    Object store = field(tableCommit, "commit");
    Optional<?> latest =
        (Optional<?>)
            MethodUtils.invokeMethod(
                field(store, "snapshotManager"),
                "latestSnapshotOfUser",
                field(store, "commitUser"));
    if (latest.isPresent()
        && (long) MethodUtils.invokeMethod(latest.get(), "commitIdentifier") > committed) {
      Object ignoresEmpty = field(store, "ignoreEmptyCommit");
      MethodUtils.invokeMethod(tableCommit, "ignoreEmptyCommit", false);
      MethodUtils.invokeMethod(tableCommit, "commit", committed, List.of());
      MethodUtils.invokeMethod(tableCommit, "ignoreEmptyCommit", ignoresEmpty);
    }
  }

  private static Object field(Object owner, String name) throws IllegalAccessException {
    return FieldUtils.readField(owner, name, true);
  }
}
