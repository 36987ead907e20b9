package weir.host.runtime.protocol;

import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.checkpoint.CheckpointMetaData;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.checkpoint.CheckpointType;
import org.apache.flink.runtime.checkpoint.SavepointType;
import org.apache.flink.runtime.checkpoint.SnapshotType;
import org.apache.flink.runtime.state.CheckpointStorageLocationReference;
import weir.host.bridge.Frame;

/**
 * A checkpoint or savepoint that Weir has triggered.
 *
 * @param stop the job stops at this checkpoint, without draining
 */
public record Checkpoint(long id, long timestamp, boolean savepoint, boolean stop) {
  public static Checkpoint of(Frame frame) {
    return new Checkpoint(
        idOf(frame),
        frame.header().get("timestamp_ms").asLong(),
        frame.header().get("savepoint").asBoolean(),
        frame.header().get("stop").asBoolean());
  }

  public static long idOf(Frame frame) {
    return frame.header().get("checkpoint").asLong();
  }

  public CheckpointOptions options() {
    return options(
        savepoint
            ? SavepointType.savepoint(SavepointFormatType.NATIVE)
            : CheckpointType.CHECKPOINT);
  }

  /** Options that make Flink stop a SourceFunction, without draining, before the snapshot. */
  public CheckpointOptions suspendingOptions() {
    return options(SavepointType.suspend(SavepointFormatType.NATIVE));
  }

  private static CheckpointOptions options(SnapshotType type) {
    return CheckpointOptions.alignedNoTimeout(
        type, CheckpointStorageLocationReference.getDefault());
  }

  public CheckpointMetaData metaData() {
    return new CheckpointMetaData(id, timestamp);
  }
}
