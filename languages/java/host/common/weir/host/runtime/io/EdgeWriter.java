package weir.host.runtime.io;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.checkpoint.CheckpointException;
import org.apache.flink.runtime.event.AbstractEvent;
import org.apache.flink.runtime.io.network.api.CancelCheckpointMarker;
import org.apache.flink.runtime.io.network.api.CheckpointBarrier;
import org.apache.flink.runtime.io.network.api.StopMode;
import org.apache.flink.runtime.io.network.api.writer.ResultPartitionWriter;
import org.apache.flink.runtime.io.network.partition.BufferAvailabilityListener;
import org.apache.flink.runtime.io.network.partition.ResultPartitionID;
import org.apache.flink.runtime.io.network.partition.ResultSubpartitionIndexSet;
import org.apache.flink.runtime.io.network.partition.ResultSubpartitionView;
import org.apache.flink.runtime.metrics.groups.TaskIOMetricGroup;
import org.apache.flink.util.Preconditions;

/** One outgoing edge. Flink's RecordWriter serializes each element and chooses its channel. */
final class EdgeWriter implements ResultPartitionWriter {
  private final Outputs outputs;
  private final ChannelBuffer[] buffers;
  private final int keyGroups;
  private final ResultPartitionID id = new ResultPartitionID();

  EdgeWriter(Outputs outputs, Outputs.Edge edge) {
    this.outputs = outputs;
    keyGroups = edge.keyGroups();
    buffers = new ChannelBuffer[edge.channels()];
    Arrays.setAll(buffers, channel -> new ChannelBuffer(outputs, edge, channel));
  }

  /** The record already starts with its length, so it is a frame. */
  @Override
  public void emitRecord(ByteBuffer record, int channel) throws IOException {
    buffers[channel].append(
        record.array(), record.arrayOffset() + record.position(), record.remaining());
  }

  @Override
  public void broadcastRecord(ByteBuffer record) throws IOException {
    for (int channel = 0; channel < buffers.length; channel++) {
      emitRecord(record, channel);
    }
  }

  @Override
  public void broadcastEvent(AbstractEvent event, boolean priority) throws IOException {
    if (event instanceof CheckpointBarrier barrier) {
      outputs.barrier(barrier.getId());
    } else if (WatermarkEvents.isOne(event)) {
      DataOutputSerializer frame = new DataOutputSerializer(64);
      frame.writeInt(Framing.WATERMARK_EVENT);
      event.write(frame);
      broadcastRecord(frame.wrapAsByteBuffer());
    } else {
      // Weir's job manager tells all subtasks when a checkpoint is aborted.
      Preconditions.checkState(event instanceof CancelCheckpointMarker, "Unknown event %s", event);
    }
  }

  /** A stop needs no frame, because its barrier tells the receivers. */
  @Override
  public void notifyEndOfData(StopMode mode) throws IOException {
    if (mode == StopMode.DRAIN) {
      int tag = outputs.isCutShort() ? Framing.CUT_SHORT : Framing.END_OF_DATA;
      broadcastRecord(ByteBuffer.allocate(Integer.BYTES).putInt(0, tag));
    }
    flushAll();
  }

  @Override
  public void flushAll() {
    for (ChannelBuffer buffer : buffers) {
      buffer.flush();
    }
  }

  @Override
  public void flush(int channel) {
    buffers[channel].flush();
  }

  @Override
  public CompletableFuture<?> getAvailableFuture() {
    return outputs.getAvailableFuture();
  }

  @Override
  public int getNumberOfSubpartitions() {
    return buffers.length;
  }

  @Override
  public int getNumTargetKeyGroups() {
    return keyGroups;
  }

  @Override
  public ResultPartitionID getPartitionId() {
    return id;
  }

  // The other methods serve Flink's network stack and unaligned checkpoints.

  @Override
  public CompletableFuture<Void> getAllDataProcessedFuture() {
    return CompletableFuture.completedFuture(null);
  }

  @Override
  public ResultSubpartitionView createSubpartitionView(
      ResultSubpartitionIndexSet indexes, BufferAvailabilityListener listener) {
    throw new UnsupportedOperationException("Weir transports the records of this edge.");
  }

  @Override
  public boolean isFinished() {
    return false;
  }

  @Override
  public boolean isReleased() {
    return false;
  }

  @Override
  public void setup() {}

  @Override
  public void setMaxOverdraftBuffersPerGate(int count) {}

  @Override
  public void setMetricGroup(TaskIOMetricGroup metrics) {}

  @Override
  public void alignedBarrierTimeout(long checkpoint) {}

  @Override
  public void abortCheckpoint(long checkpoint, CheckpointException cause) {}

  @Override
  public void fail(Throwable cause) {}

  @Override
  public void finish() {}

  @Override
  public void release(Throwable cause) {}

  @Override
  public void close() {}
}
