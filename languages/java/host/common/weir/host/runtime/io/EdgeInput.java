package weir.host.runtime.io;

import java.io.EOFException;
import java.io.IOException;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.runtime.checkpoint.channel.ChannelStateWriter;
import org.apache.flink.streaming.runtime.io.DataInputStatus;
import org.apache.flink.streaming.runtime.io.PushingAsyncDataInput.DataOutput;
import org.apache.flink.streaming.runtime.io.RecordAttributesCombiner;
import org.apache.flink.streaming.runtime.io.StreamTaskInput;
import org.apache.flink.streaming.runtime.streamrecord.StreamElement;
import org.apache.flink.streaming.runtime.streamrecord.StreamElementSerializer;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.streaming.runtime.tasks.StreamTask.CanEmitBatchOfRecordsChecker;
import org.apache.flink.streaming.runtime.watermarkstatus.StatusWatermarkValve;
import org.apache.flink.util.Preconditions;

/**
 * One input of an operator. It decodes the frames of the input's channels, and merges their
 * watermarks, idleness, record attributes and ends. Task thread only.
 */
public final class EdgeInput implements StreamTaskInput<Object> {
  private static final int MAX_READ_AHEAD = 512;
  private static final byte[] EMPTY = {};
  private static final VarHandle INT =
      MethodHandles.byteArrayViewVarHandle(int[].class, ByteOrder.BIG_ENDIAN);

  private final int index;
  private final StreamElementSerializer<Object> serializer;
  private final CanEmitBatchOfRecordsChecker canContinue;
  private final Prefetch prefetch;
  private final Runnable onCutShort;
  private final ChunkQueue queue;
  private final StatusWatermarkValve valve;
  private final RecordAttributesCombiner attributes;
  private final WatermarkEvents watermarkEvents;
  private final AvailabilityHelper availability = new AvailabilityHelper();
  private final DataInputDeserializer view = new DataInputDeserializer();
  private final Queue<StreamElement> readAhead = new ArrayDeque<>();
  private int openChannels;
  private boolean closed;
  private DataOutput<Object> lastingOutput;

  // The chunk that is being read.
  private byte[] bytes = EMPTY;
  private int position;
  private int channel;
  private boolean prefetching;

  /**
   * Creates an input of the task's main operator.
   *
   * @param canContinue whether {@link #emitNext} may emit another element before it returns
   * @param onCutShort is told that a drain has ended a channel
   */
  public EdgeInput(
      StreamTask<?, ?> task,
      int index,
      int channels,
      CanEmitBatchOfRecordsChecker canContinue,
      Prefetch prefetch,
      Runnable onCutShort) {
    ClassLoader loader = task.getUserCodeClassLoader();
    this.index = index;
    this.canContinue = canContinue;
    this.prefetch = prefetch;
    this.onCutShort = onCutShort;
    serializer =
        new StreamElementSerializer<>(task.getConfiguration().getTypeSerializerIn(index, loader));
    queue =
        new ChunkQueue(
            task.getEnvironment().getTaskManagerInfo().getTmpWorkingDirectory().toPath());
    valve = new StatusWatermarkValve(channels);
    attributes = new RecordAttributesCombiner(channels);
    watermarkEvents = new WatermarkEvents(task, channels);
    openChannels = channels;
  }

  /** Also delivers what follows the end of the data, when Flink passes an output that discards. */
  public void continueAfterEnd(DataOutput<Object> output) {
    lastingOutput = output;
  }

  void offer(int fromChannel, byte[] chunk) throws IOException {
    if (!closed) {
      queue.add(new ChunkQueue.Chunk(fromChannel, chunk));
      availability.getUnavailableToResetAvailable().complete(null);
    }
  }

  boolean hasUnread() {
    return position < bytes.length || !readAhead.isEmpty() || !queue.isEmpty();
  }

  @Override
  public DataInputStatus emitNext(DataOutput<Object> given) throws Exception {
    DataOutput<Object> output = lastingOutput == null ? given : lastingOutput;
    if (closed) {
      return DataInputStatus.END_OF_INPUT;
    }
    do {
      if (!readAhead.isEmpty()) {
        emit(readAhead.poll(), output);
      } else if (position == bytes.length && !nextChunk()) {
        availability.resetUnavailable();
        return DataInputStatus.NOTHING_AVAILABLE;
      } else if (peekHeader() < 0) {
        boolean wasOpen = openChannels > 0;
        readEvent(output);
        if (wasOpen && openChannels == 0) {
          return DataInputStatus.END_OF_DATA;
        }
      } else if (prefetching) {
        readAhead();
      } else {
        emit(readElement(), output);
      }
    } while (canContinue.check());
    return DataInputStatus.MORE_AVAILABLE;
  }

  private boolean nextChunk() throws IOException {
    ChunkQueue.Chunk chunk = queue.poll();
    if (chunk == null) {
      return false;
    }
    bytes = chunk.bytes();
    channel = chunk.channel();
    position = 0;
    view.setBuffer(bytes);
    prefetching = prefetch.isWanted();
    return true;
  }

  private int peekHeader() {
    return (int) INT.get(bytes, position);
  }

  private StreamElement readElement() throws IOException {
    int length = peekHeader();
    // Setting the buffer for each record would cost a write barrier with a memory fence.
    view.skipBytes(position + Integer.BYTES - view.getPosition());
    position += Integer.BYTES + length;
    StreamElement element;
    try {
      element = serializer.deserialize(view);
    } catch (EOFException cause) {
      throw brokenSerializer("more", cause);
    }
    if (view.getPosition() != position) {
      throw brokenSerializer(view.getPosition() > position ? "more" : "fewer", null);
    }
    return element;
  }

  private IOException brokenSerializer(String moreOrFewer, Exception cause) {
    return new IOException(
        "%s read %s bytes than the record has. This indicates broken serialization: check that the type's read and write methods match."
            .formatted(serializer.getContainedTypeSerializer().getClass().getName(), moreOrFewer),
        cause);
  }

  private void readAhead() throws Exception {
    while (position < bytes.length && peekHeader() >= 0 && readAhead.size() < MAX_READ_AHEAD) {
      readAhead.add(readElement());
    }
    prefetch.load(readAhead);
  }

  private void readEvent(DataOutput<Object> output) throws Exception {
    int tag = peekHeader();
    position += Integer.BYTES;
    if (tag == Framing.WATERMARK_EVENT) {
      view.setBuffer(bytes, position, bytes.length - position);
      watermarkEvents.read(view, channel, output);
      position = view.getPosition();
    } else {
      if (tag == Framing.CUT_SHORT) {
        onCutShort.run();
      } else {
        Preconditions.checkState(tag == Framing.END_OF_DATA, "Unknown frame %s", tag);
      }
      if (--openChannels == 0 && lastingOutput == null) {
        // As in Flink, what is sent after the end of the data is discarded.
        close();
      }
    }
  }

  private void emit(StreamElement element, DataOutput<Object> output) throws Exception {
    if (element.isRecord()) {
      output.emitRecord(element.asRecord());
    } else if (element.isWatermark()) {
      valve.inputWatermark(element.asWatermark(), channel, output);
    } else if (element.isWatermarkStatus()) {
      valve.inputWatermarkStatus(element.asWatermarkStatus(), channel, output);
    } else if (element.isLatencyMarker()) {
      output.emitLatencyMarker(element.asLatencyMarker());
    } else {
      attributes.inputRecordAttributes(element.asRecordAttributes(), channel, output);
    }
  }

  @Override
  public CompletableFuture<?> getAvailableFuture() {
    return availability.getAvailableFuture();
  }

  @Override
  public int getInputIndex() {
    return index;
  }

  @Override
  public CompletableFuture<Void> prepareSnapshot(ChannelStateWriter writer, long checkpoint) {
    return CompletableFuture.completedFuture(null);
  }

  @Override
  public void close() throws IOException {
    closed = true;
    bytes = EMPTY;
    position = 0;
    readAhead.clear();
    queue.close();
  }
}
