package weir.host.bridge;

/**
 * The input gate and the outputs of a subtask. No method blocks: the subtask's {@link Endpoint}
 * says when input has arrived or an output has room again. Thread-safe.
 */
public record Channels(long handle) {
  /** What {@link #poll} found. Reused between calls. */
  public static final class Event {
    /** The ordinals are those of the {@code jvm} crate. */
    public enum Kind {
      /** There is no input at the moment. */
      NONE,
      /** The bytes of one {@link #send}. */
      DATA,
      /** The barrier of a checkpoint has arrived on all channels. */
      BARRIER
    }

    private static final Kind[] KINDS = Kind.values();
    private final long[] fields = new long[2];
    private byte[] bytes;

    public Kind kind() {
      return KINDS[(int) fields[0]];
    }

    /** For DATA: the index among all input channels of the subtask. */
    public int channel() {
      return (int) fields[1];
    }

    /** For BARRIER. */
    public long checkpoint() {
      return fields[1];
    }

    /** For DATA. */
    public byte[] bytes() {
      return bytes;
    }
  }

  public void poll(Event into) {
    into.bytes = Native.poll(handle, into.fields);
  }

  /** Always accepts the bytes. Returns false if the caller should wait before it produces more. */
  public boolean send(int output, int channel, byte[] bytes, int length) {
    return Native.send(handle, output, channel, bytes, length);
  }

  /** How many bytes to collect for one {@link #send}, given the throughput of the channel. */
  public int chunkBytes(int output, int channel) {
    return Native.chunkBytes(handle, output, channel);
  }

  /** Passes on what was waiting for room. Returns true if nothing waits any more. */
  public boolean flush() {
    return Native.flush(handle);
  }

  /** Sends a barrier on all channels of all outputs. A repeated call does nothing. */
  public void barrier(long checkpoint) {
    Native.barrier(handle, checkpoint);
  }
}
