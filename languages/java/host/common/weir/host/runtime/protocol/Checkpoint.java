package weir.host.runtime.protocol;

import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.checkpoint.CheckpointMetaData;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.checkpoint.CheckpointType;
import org.apache.flink.runtime.checkpoint.SavepointType;
import org.apache.flink.runtime.checkpoint.SnapshotType;
import org.apache.flink.runtime.state.CheckpointStorageLocationReference;
import weir.host.bridge.Messages.Barrier;

/**
 * A checkpoint or savepoint that Weir has triggered.
 *
 * @param stop the job stops at this checkpoint
 * @param drain the data ends before it
 */
public record Checkpoint(long id, long timestamp, boolean savepoint, boolean stop, boolean drain) {
  public static Checkpoint of(Barrier message) {
    return new Checkpoint(
        message.checkpoint(),
        message.timestampMs(),
        message.savepoint(),
        message.stop(),
        message.drain());
  }

  public CheckpointOptions options() {
    return options(
        savepoint
            ? SavepointType.savepoint(SavepointFormatType.NATIVE)
            : CheckpointType.CHECKPOINT);
  }

  /** Options that make Flink stop a SourceFunction before the snapshot. */
  public CheckpointOptions stoppingOptions() {
    return options(
        drain
            ? SavepointType.terminate(SavepointFormatType.NATIVE)
            : SavepointType.suspend(SavepointFormatType.NATIVE));
  }

  private static CheckpointOptions options(SnapshotType type) {
    return CheckpointOptions.alignedNoTimeout(
        type, CheckpointStorageLocationReference.getDefault());
  }

  public CheckpointMetaData metaData() {
    return new CheckpointMetaData(id, timestamp);
  }
}
