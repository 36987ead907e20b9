package weir.host.arrow;

import static weir.host.arrow.HeaderLoader.HEADERS;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** Collects the buffers of one batch, and joins them to an IPC stream. */
final class BatchEncoder {
  /** Precedes each message. */
  static final int CONTINUATION = -1;

  /** That of a decimal, so that Rust need not copy any buffer. */
  private static final int BUFFER_ALIGNMENT = 16;

  private static final int PREFIX_BYTES = 8;

  private final List<IpcHeaders.Node> nodes = new ArrayList<>();
  private final List<IpcHeaders.Span> spans = new ArrayList<>();
  private final List<byte[]> buffers = new ArrayList<>();
  private int bodyBytes;

  void node(int length, int nulls) {
    nodes.add(new IpcHeaders.Node(length, nulls));
  }

  /** If {@code content} is shorter than {@code length}, zeros follow. */
  void buffer(byte[] content, int length) {
    spans.add(new IpcHeaders.Span(bodyBytes, length));
    buffers.add(content);
    bodyBytes = Math.addExact(bodyBytes, padded(length));
  }

  byte[] finish(byte[] schema, int rows) {
    byte[] header = HEADERS.writeBatch(new IpcHeaders.Batch(rows, nodes, spans, bodyBytes));
    int body = 2 * PREFIX_BYTES + padded(schema.length) + padded(header.length);
    var out =
        ByteBuffer.allocate(Math.addExact(body + PREFIX_BYTES, bodyBytes))
            .order(ByteOrder.LITTLE_ENDIAN);
    for (byte[] message : List.of(schema, header)) {
      int length = padded(message.length);
      out.putInt(CONTINUATION).putInt(length).put(Arrays.copyOf(message, length));
    }
    for (int i = 0; i < spans.size(); i++) {
      byte[] content = buffers.get(i);
      out.put(
          body + spans.get(i).offset(),
          content,
          0,
          Math.min(content.length, spans.get(i).length()));
    }
    // A message of length 0 ends the stream.
    return out.putInt(body + bodyBytes, CONTINUATION).array();
  }

  private static int padded(int length) {
    return Math.addExact(length, BUFFER_ALIGNMENT - 1) & -BUFFER_ALIGNMENT;
  }
}
