package weir.host.runtime.io;

import java.io.IOException;
import java.util.Arrays;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Collects the frames for one channel. One thread appends, without a lock. Any thread may flush, so
 * the buffer timeout holds even while a function blocks the task's thread.
 */
final class ChannelBuffer {
  private static final int INITIAL_BYTES = 64;
  private static final int MAX_FRAME_BYTES = 32 * 1024;
  private static final int MAX_BYTES = 128 * 1024;

  private final Outputs outputs;
  private final Outputs.Edge edge;
  private final int channel;

  /** The end of the complete frames. Setting it publishes them to other threads. */
  private final AtomicInteger end = new AtomicInteger();

  private byte[] bytes = new byte[INITIAL_BYTES];
  private volatile int sent;

  ChannelBuffer(Outputs outputs, Outputs.Edge edge, int channel) {
    this.outputs = outputs;
    this.edge = edge;
    this.channel = channel;
  }

  void append(byte[] frame, int offset, int length) throws IOException {
    int at = end.getPlain();
    if (length <= bytes.length - at) {
      System.arraycopy(frame, offset, bytes, at, length);
      end.setRelease(at + length);
    } else {
      restartWith(frame, offset, length);
      outputs.limitOverdraft(Math.max(length, bytes.length));
    }
  }

  void flush() {
    if (end.getAcquire() != sent) {
      sendPending();
    }
  }

  private synchronized void restartWith(byte[] frame, int offset, int length) {
    sendPending();
    sent = 0;
    end.set(0);
    if (length > MAX_FRAME_BYTES) {
      outputs.send(edge, channel, Arrays.copyOfRange(frame, offset, offset + length), length);
      return;
    }
    resize(length);
    System.arraycopy(frame, offset, bytes, 0, length);
    end.set(length);
  }

  /**
   * Large buffers save wake-ups, but barriers queue behind them under backpressure. So only a
   * channel with a fast consumer gets one. Powers of two keep reallocations rare.
   */
  private void resize(int frameLength) {
    int limit = Math.min(MAX_BYTES, outputs.chunkBytes(edge, channel));
    int size = Math.max(frameLength, Integer.highestOneBit(limit));
    if (size != bytes.length) {
      bytes = new byte[size];
    }
  }

  private synchronized void sendPending() {
    int to = end.getAcquire();
    if (to > sent) {
      byte[] pending = sent == 0 ? bytes : Arrays.copyOfRange(bytes, sent, to);
      outputs.send(edge, channel, pending, to - sent);
      sent = to;
    }
  }
}
