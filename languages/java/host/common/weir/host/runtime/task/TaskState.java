package weir.host.runtime.task;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.ObjIntConsumer;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.checkpoint.CheckpointException;
import org.apache.flink.runtime.checkpoint.CheckpointMetaData;
import org.apache.flink.runtime.checkpoint.CheckpointMetrics;
import org.apache.flink.runtime.checkpoint.InflightDataRescalingDescriptor;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.PrioritizedOperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.SubTaskInitializationMetrics;
import org.apache.flink.runtime.checkpoint.TaskStateSnapshot;
import org.apache.flink.runtime.checkpoint.channel.SequentialChannelStateReader;
import org.apache.flink.runtime.checkpoint.filemerging.FileMergingSnapshotManager;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.LocalRecoveryConfig;
import org.apache.flink.runtime.state.StateUtil;
import org.apache.flink.runtime.state.TaskStateManager;
import org.apache.flink.runtime.state.changelog.ChangelogStateHandle;
import org.apache.flink.runtime.state.changelog.StateChangelogStorage;
import org.apache.flink.runtime.state.changelog.StateChangelogStorageView;
import org.apache.flink.util.function.FunctionUtils;
import weir.host.bridge.Messages.Acknowledge;
import weir.host.bridge.Messages.Blob;
import weir.host.bridge.Messages.Report;
import weir.host.bridge.Messages.Splice;
import weir.host.runtime.job.Restore;
import weir.host.runtime.job.Vertex;
import weir.host.runtime.protocol.AttemptSpec;
import weir.host.runtime.protocol.Reports;
import weir.host.state.StateBlob;

/** Gives a subtask's operators their restored state, and passes their snapshots to Weir. */
final class TaskState implements TaskStateManager {
  private final Restore restore;
  private final Vertex vertex;

  /** They start without their state. */
  private final Set<OperatorID> settled;

  private final AttemptSpec.Subtask spec;
  private final Checkpoints checkpoints;
  private final boolean finishedOnRestore;
  private final ClosedState closed;
  private final Optional<Long> restoredCheckpoint;

  TaskState(
      Restore restore,
      Vertex vertex,
      AttemptSpec.Subtask spec,
      Checkpoints checkpoints,
      Set<OperatorID> settled,
      boolean finishedOnRestore)
      throws IOException {
    this.restore = restore;
    this.vertex = vertex;
    this.settled = settled;
    this.spec = spec;
    this.checkpoints = checkpoints;
    this.finishedOnRestore = finishedOnRestore;
    restoredCheckpoint = restore.checkpointOf(vertex);
    closed = new ClosedState(vertex);
    if (finishedOnRestore) {
      closed.keepRestored(restore, spec.index());
    }
  }

  /** Called on the thread that has completed the asynchronous part of the snapshot. */
  @Override
  public void reportTaskStateSnapshots(
      CheckpointMetaData checkpoint,
      CheckpointMetrics metrics,
      TaskStateSnapshot snapshot,
      TaskStateSnapshot localCopy) {
    Checkpoints.Begun begun = checkpoints.take(checkpoint.getCheckpointId());
    TaskStateSnapshot unneeded = snapshot;
    try {
      if (begun != null) {
        if (snapshot != null && begun.ended().join()) {
          unneeded = closed.keep(snapshot);
        }
        acknowledge(checkpoint, metrics, snapshot, begun);
      }
    } finally {
      // Deletes the files of SnapshotStorage.
      StateUtil.discardStateObjectQuietly(unneeded);
    }
  }

  private void acknowledge(
      CheckpointMetaData checkpoint,
      CheckpointMetrics metrics,
      TaskStateSnapshot snapshot,
      Checkpoints.Begun begun) {
    Acknowledge message =
        new Acknowledge()
            .checkpoint(checkpoint.getCheckpointId())
            .syncMs(metrics.getSyncDurationMillis())
            .finished(begun.ended().join() || begun.closed())
            .closed(begun.closed());
    List<byte[]> payloads = new ArrayList<>();
    for (AttemptSpec.Operator operator : vertex.operators()) {
      Blob blob = new Blob().operator(operator.id().toHexString());
      ObjIntConsumer<String> files =
          (file, offset) -> blob.addToSplices(new Splice().offset(offset).path(file));
      byte[] payload = encode(snapshot, operator.id(), begun, files);
      if (payload.length > 0) {
        message.addToBlobs(blob);
        payloads.add(payload);
      }
    }
    spec.endpoint().call(new Report().acknowledge(message), payloads.toArray(byte[][]::new));
  }

  private byte[] encode(
      TaskStateSnapshot snapshot,
      OperatorID operator,
      Checkpoints.Begun begun,
      ObjIntConsumer<String> files) {
    OperatorSubtaskState state = null;
    if (begun.closed()) {
      state = closed.of(operator);
    } else if (snapshot != null) {
      state = snapshot.getSubtaskStateByOperatorID(operator);
    }
    byte[] coordinator =
        begun.coordinatorStates().getOrDefault(operator, closed.ofCoordinator(operator));
    try {
      return StateBlob.encode(state, coordinator, files);
    } catch (IOException cause) {
      throw new UncheckedIOException(cause);
    }
  }

  void declined(long checkpoint, CheckpointException cause) {
    checkpoints.take(checkpoint);
    Reports.decline(spec.endpoint(), checkpoint, cause);
  }

  @Override
  public PrioritizedOperatorSubtaskState prioritizedOperatorState(OperatorID operator) {
    if (restoredCheckpoint.isEmpty() || settled.contains(operator)) {
      return PrioritizedOperatorSubtaskState.emptyNotRestored();
    }
    long checkpoint = restoredCheckpoint.get();
    return getSubtaskJobManagerRestoredState(operator)
        .map(state -> new PrioritizedOperatorSubtaskState.Builder(state, List.of(), checkpoint))
        .map(PrioritizedOperatorSubtaskState.Builder::build)
        .orElseGet(() -> PrioritizedOperatorSubtaskState.empty(checkpoint));
  }

  @Override
  public Optional<OperatorSubtaskState> getSubtaskJobManagerRestoredState(OperatorID operator) {
    return restore
        .of(vertex, operator)
        .map(
            FunctionUtils.uncheckedFunction(restored ->
                restored.subtaskState(
                    spec.index(), vertex.parallelism(), vertex.maxParallelism())));
  }

  @Override
  public boolean isTaskDeployedAsFinished() {
    return finishedOnRestore;
  }

  @Override
  public Optional<Long> getRestoreCheckpointId() {
    return restoredCheckpoint;
  }

  // The other methods serve unaligned checkpoints, local recovery, the changelog and statistics.

  @Override
  public InflightDataRescalingDescriptor getInputRescalingDescriptor() {
    return InflightDataRescalingDescriptor.NO_RESCALE;
  }

  @Override
  public InflightDataRescalingDescriptor getOutputRescalingDescriptor() {
    return InflightDataRescalingDescriptor.NO_RESCALE;
  }

  @Override
  public SequentialChannelStateReader getSequentialChannelStateReader() {
    return SequentialChannelStateReader.NO_OP;
  }

  @Override
  public LocalRecoveryConfig createLocalRecoveryConfig() {
    return LocalRecoveryConfig.BACKUP_AND_RECOVERY_DISABLED;
  }

  @Override
  public StateChangelogStorage<?> getStateChangelogStorage() {
    return null;
  }

  @Override
  public StateChangelogStorageView<?> getStateChangelogStorageView(
      Configuration configuration, ChangelogStateHandle handle) {
    return null;
  }

  @Override
  public FileMergingSnapshotManager getFileMergingSnapshotManager() {
    return null;
  }

  @Override
  public void reportInitializationMetrics(SubTaskInitializationMetrics metrics) {}

  @Override
  public void reportIncompleteTaskStateSnapshots(
      CheckpointMetaData checkpoint, CheckpointMetrics metrics) {}

  @Override
  public void notifyCheckpointComplete(long checkpoint) {}

  @Override
  public void close() {}
}
