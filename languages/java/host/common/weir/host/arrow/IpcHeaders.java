package weir.host.arrow;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.types.logical.RowType.RowField;

/**
 * Encodes and decodes the headers of Arrow's IPC messages. It is public for {@link HeaderLoader}.
 */
public interface IpcHeaders {
  record Node(int length, int nulls) {}

  /** A part of a message's body. */
  record Span(int offset, int length) {}

  record Batch(int rows, List<Node> nodes, List<Span> buffers, int bodyBytes) {}

  byte[] writeSchema(List<RowField> columns, boolean isFirstUnsigned, Map<String, String> metadata);

  byte[] writeBatch(Batch batch);

  /** Schemas have the same layout if their buffers have the same meaning. */
  String readLayout(ByteBuffer schema);

  Batch readBatch(ByteBuffer header);
}
