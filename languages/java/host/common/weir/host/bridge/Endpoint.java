package weir.host.bridge;

import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;

/** Exchanges control messages with an object in Weir. Thread-safe. */
public record Endpoint(long handle) {
  /** Waits for Weir's next message. Returns null once the endpoint is closed. Not interruptible. */
  public Frame next() {
    byte[][] parts = Native.next(handle);
    return parts == null ? null : Frame.decode(parts);
  }

  /** Sends a message and returns the reply. Throws {@link BridgeException} if Weir refuses it. */
  public Frame call(Frame request) {
    return Frame.decode(Native.call(handle, request.encode()));
  }

  public Frame call(JsonNode header, byte[]... payloads) {
    return call(Frame.of(header, payloads));
  }
}
