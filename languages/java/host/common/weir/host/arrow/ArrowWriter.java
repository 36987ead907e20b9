package weir.host.arrow;

import static weir.host.arrow.HeaderLoader.HEADERS;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.RowType.RowField;

/** Writes rows to Arrow IPC streams that have one batch each. */
public final class ArrowWriter {
  private final List<RowField> fields;
  private final RowData.FieldGetter[] getters;
  private final ColumnWriter[] columns;
  private final boolean isFirstUnsigned;
  private final byte[] schema;
  private int rows;

  /** With {@code withRowKind}, a further, last column has each row's kind. */
  public ArrowWriter(RowType type, boolean withRowKind) {
    this(type, withRowKind, false);
  }

  private ArrowWriter(RowType type, boolean withRowKind, boolean isFirstUnsigned) {
    this.isFirstUnsigned = isFirstUnsigned;
    fields = SqlTypes.columns(type, withRowKind);
    getters = Arrays.copyOf(ColumnWriter.getters(type), fields.size());
    if (withRowKind) {
      getters[getters.length - 1] = row -> row.getRowKind().toByteValue();
    }
    columns =
        fields.stream().map(field -> ColumnWriter.of(field.getType())).toArray(ColumnWriter[]::new);
    schema = HEADERS.writeSchema(fields, isFirstUnsigned, Map.of());
  }

  /** The first column, an INT, is written as an unsigned integer. */
  public static ArrowWriter withRowNumbers(RowType type) {
    return new ArrowWriter(type, false, true);
  }

  /** Copies the row, or adds nothing and throws a {@link ValueException}. */
  public void write(RowData row) {
    for (int i = 0; i < columns.length; i++) {
      try {
        columns[i].set(rows, getters[i].getFieldOrNull(row));
      } catch (IllegalArgumentException invalid) {
        throw new ValueException(i, fields.get(i).getName(), invalid.getMessage());
      } catch (ClassCastException | IndexOutOfBoundsException mismatch) {
        String problem = "a value that is not of type " + fields.get(i).getType() + ": " + mismatch;
        throw new ValueException(i, fields.get(i).getName(), problem);
      }
    }
    rows++;
  }

  public int rows() {
    return rows;
  }

  /** The approximate size of the rows. */
  public long bytes() {
    return ColumnWriter.bytes(columns, rows);
  }

  /** Keeps only the first rows. */
  public void truncate(int count) {
    rows = Math.min(rows, count);
  }

  /** Returns the stream, and starts a new batch. */
  public byte[] finish() {
    return finish(Map.of());
  }

  /** As {@link #finish()}, with metadata in the schema. */
  public byte[] finish(Map<String, String> metadata) {
    var encoder = new BatchEncoder();
    for (ColumnWriter column : columns) {
      column.encode(rows, encoder);
    }
    byte[] stream =
        encoder.finish(
            metadata.isEmpty() ? schema : HEADERS.writeSchema(fields, isFirstUnsigned, metadata),
            rows);
    rows = 0;
    return stream;
  }
}
