package weir.host.bridge;

/** Exchanges control messages with an object in Weir. Thread-safe. */
public record Endpoint(long handle) {
  /** Waits for Weir's next message. Returns null once the endpoint is closed. Not interruptible. */
  public Frame next() {
    byte[][] parts = Native.next(handle);
    return parts == null ? null : Frame.of(parts);
  }

  /** Sends a message and returns the reply. Throws {@link BridgeException} if Weir refuses it. */
  public Frame call(WireMessage message, byte[]... payloads) {
    byte[][] parts = new byte[payloads.length + 1][];
    parts[0] = message.encode();
    System.arraycopy(payloads, 0, parts, 1, payloads.length);
    return Frame.of(Native.call(handle, parts));
  }
}
