package weir.host.arrow;

import static weir.host.arrow.HeaderLoader.HEADERS;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.RowType.RowField;
import org.apache.flink.types.RowKind;
import weir.host.arrow.BatchDecoder.Column;

/** Reads rows from Arrow IPC streams that have one batch each. */
public final class ArrowReader {
  private final List<RowField> fields;
  private final int arity;
  private final String layout;
  private final Column[] columns;
  private ByteBuffer checkedSchema;

  /** With {@code withRowKind}, a further, last column has each row's kind. */
  public ArrowReader(RowType type, boolean withRowKind) {
    fields = SqlTypes.columns(type, withRowKind);
    arity = type.getFieldCount();
    layout = HEADERS.readLayout(ByteBuffer.wrap(HEADERS.writeSchema(fields, false, Map.of())));
    columns = new Column[fields.size()];
  }

  /** Replaces the current batch, and returns its number of rows. */
  public int load(byte[] stream) {
    ByteBuffer input = ByteBuffer.wrap(stream).order(ByteOrder.LITTLE_ENDIAN);
    check(nextHeader(input));
    IpcHeaders.Batch batch = HEADERS.readBatch(nextHeader(input));
    var decoder = new BatchDecoder(batch, input.slice());
    for (int i = 0; i < columns.length; i++) {
      columns[i] = decoder.next(fields.get(i).getType());
    }
    return batch.rows();
  }

  /** The row shares no memory with the stream. */
  public RowData row(int index) {
    var row = new GenericRowData(arity);
    for (int i = 0; i < arity; i++) {
      row.setField(i, columns[i].get(index));
    }
    if (columns.length > arity) {
      row.setRowKind(RowKind.fromByteValue((Byte) columns[arity].get(index)));
    }
    return row;
  }

  /** One of Flink's internal data structures, or null. */
  public Object value(int row, int column) {
    return columns[column].get(row);
  }

  private void check(ByteBuffer schema) {
    if (!schema.equals(checkedSchema)) {
      String actual = HEADERS.readLayout(schema);
      if (!actual.equals(layout)) {
        throw new IllegalArgumentException(
            "an Arrow batch has the columns " + actual + " instead of " + layout);
      }
      checkedSchema = schema;
    }
  }

  private static ByteBuffer nextHeader(ByteBuffer input) {
    int length = input.getInt() == BatchEncoder.CONTINUATION ? input.getInt() : 0;
    if (length <= 0 || length > input.remaining()) {
      throw new IllegalArgumentException("expected an Arrow IPC stream with one batch");
    }
    byte[] header = new byte[length];
    input.get(header);
    return ByteBuffer.wrap(header);
  }
}
