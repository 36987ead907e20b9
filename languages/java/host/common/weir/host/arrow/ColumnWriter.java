package weir.host.arrow;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.binary.BinaryStringData;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;

/**
 * The buffers of one Arrow array. It does not know its length: rows are set in order, and setting
 * one again discards those after it. So a row that fails halfway leaves nothing to undo.
 */
abstract class ColumnWriter {
  private final LogicalType type;
  private final BitSet validity = new BitSet();

  private ColumnWriter(LogicalType type) {
    this.type = type;
  }

  static ColumnWriter of(LogicalType type) {
    return switch (type.getTypeRoot()) {
      case BOOLEAN, NULL -> new Bits(type);
      case CHAR, VARCHAR, BINARY, VARBINARY -> new Bytes(type);
      case ARRAY, MAP, MULTISET -> new Lists(type);
      case ROW -> new Rows(type);
      default -> new Fixed(type);
    };
  }

  /** Throws an IllegalArgumentException with a {@link ValueException#problem}. */
  final void set(int row, Object value) {
    if (value == null && !type.isNullable()) {
      throw new IllegalArgumentException("a NULL for the type " + type);
    }
    setUnchecked(row, value);
  }

  private void setUnchecked(int row, Object value) {
    validity.set(row, value != null);
    store(row, value);
  }

  final void encode(int rows, BatchEncoder out) {
    BitSet valid = validity.get(0, rows);
    out.node(rows, rows - valid.cardinality());
    if (!type.is(LogicalTypeRoot.NULL)) {
      out.buffer(valid.toByteArray(), (rows + 7) / 8);
      encodeValues(rows, out);
    }
  }

  abstract void store(int row, Object value);

  abstract void encodeValues(int rows, BatchEncoder out);

  abstract long bytes(int rows);

  static long bytes(ColumnWriter[] columns, int rows) {
    long sum = 0;
    for (ColumnWriter column : columns) {
      sum += column.bytes(rows);
    }
    return sum;
  }

  /** They check for NULL whatever the type says. */
  static RowData.FieldGetter[] getters(LogicalType rowType) {
    List<LogicalType> types = rowType.getChildren();
    var getters = new RowData.FieldGetter[types.size()];
    for (int i = 0; i < getters.length; i++) {
      LogicalType field = types.get(i).copy(true);
      getters[i] =
          field.is(LogicalTypeRoot.NULL) ? row -> null : RowData.createFieldGetter(field, i);
    }
    return getters;
  }

  private static final class Bits extends ColumnWriter {
    private final BitSet values = new BitSet();

    Bits(LogicalType type) {
      super(type);
    }

    @Override
    void store(int row, Object value) {
      values.set(row, Boolean.TRUE.equals(value));
    }

    @Override
    void encodeValues(int rows, BatchEncoder out) {
      out.buffer(values.toByteArray(), (rows + 7) / 8);
    }

    @Override
    long bytes(int rows) {
      return rows / 8;
    }
  }

  private static final class Fixed extends ColumnWriter {
    private final GrowingBuffer values = new GrowingBuffer();
    private final FixedWidth encoding;
    private final int width;

    Fixed(LogicalType type) {
      super(type);
      encoding = FixedWidth.of(type);
      width = SqlTypes.width(type);
    }

    @Override
    void store(int row, Object value) {
      ByteBuffer data = values.reserve(bytes(row + 1));
      if (value == null) {
        Arrays.fill(data.array(), row * width, (row + 1) * width, (byte) 0);
      } else {
        encoding.put(data, row * width, value);
      }
    }

    @Override
    void encodeValues(int rows, BatchEncoder out) {
      values.encode(rows * width, out);
    }

    @Override
    long bytes(int rows) {
      return (long) rows * width;
    }
  }

  private abstract static class Variable extends ColumnWriter {
    private final GrowingBuffer offsets = new GrowingBuffer();

    Variable(LogicalType type) {
      super(type);
    }

    /** Returns the value's length. */
    abstract int storeAt(int start, Object value);

    final int start(int row) {
      return offsets.data().getInt(row * 4);
    }

    @Override
    final void store(int row, Object value) {
      int start = start(row);
      int end = value == null ? start : start + storeAt(start, value);
      offsets.reserve((row + 2L) * 4).putInt((row + 1) * 4, end);
    }

    @Override
    void encodeValues(int rows, BatchEncoder out) {
      offsets.encode((rows + 1) * 4, out);
    }
  }

  private static final class Bytes extends Variable {
    private final GrowingBuffer values = new GrowingBuffer();

    Bytes(LogicalType type) {
      super(type);
    }

    @Override
    int storeAt(int start, Object value) {
      byte[] bytes = value instanceof byte[] binary ? binary : utf8((StringData) value);
      values.reserve((long) start + bytes.length).put(start, bytes);
      return bytes.length;
    }

    /** Flink's strings may have invalid bytes. Arrow's may not, and decoding replaces them. */
    private static byte[] utf8(StringData text) {
      if (text instanceof BinaryStringData binary && binary.getJavaObject() != null) {
        return binary.getJavaObject().getBytes(StandardCharsets.UTF_8);
      }
      return new String(text.toBytes(), StandardCharsets.UTF_8).getBytes(StandardCharsets.UTF_8);
    }

    @Override
    void encodeValues(int rows, BatchEncoder out) {
      super.encodeValues(rows, out);
      values.encode(start(rows), out);
    }

    @Override
    long bytes(int rows) {
      return rows * 4L + start(rows);
    }
  }

  /** A map is a list of pairs. */
  private static final class Lists extends Variable {
    private final ColumnWriter items;
    private final ArrayData.ElementGetter[] getters;

    Lists(LogicalType type) {
      super(type);
      LogicalType item = SqlTypes.children(type).get(0).getType();
      items = of(item);
      List<LogicalType> parts = type.is(LogicalTypeRoot.ARRAY) ? List.of(item) : item.getChildren();
      getters = parts.stream().map(Lists::getter).toArray(ArrayData.ElementGetter[]::new);
    }

    private static ArrayData.ElementGetter getter(LogicalType type) {
      return type.is(LogicalTypeRoot.NULL)
          ? (array, index) -> null
          : ArrayData.createElementGetter(type.copy(true));
    }

    @Override
    int storeAt(int start, Object value) {
      if (value instanceof MapData map) {
        return storeEntries(start, map.keyArray(), map.valueArray());
      }
      var array = (ArrayData) value;
      for (int i = 0; i < array.size(); i++) {
        items.set(start + i, getters[0].getElementOrNull(array, i));
      }
      return array.size();
    }

    private int storeEntries(int start, ArrayData keys, ArrayData values) {
      var entry = new GenericRowData(2);
      for (int i = 0; i < keys.size(); i++) {
        if (keys.isNullAt(i)) {
          throw new IllegalArgumentException(
              "a NULL map key or multiset element, which the native engine does not support");
        }
        entry.setField(0, getters[0].getElementOrNull(keys, i));
        entry.setField(1, getters[1].getElementOrNull(values, i));
        items.set(start + i, entry);
      }
      return keys.size();
    }

    @Override
    void encodeValues(int rows, BatchEncoder out) {
      super.encodeValues(rows, out);
      items.encode(start(rows), out);
    }

    @Override
    long bytes(int rows) {
      return rows * 4L + items.bytes(start(rows));
    }
  }

  private static final class Rows extends ColumnWriter {
    private final ColumnWriter[] fields;
    private final RowData.FieldGetter[] getters;

    Rows(LogicalType type) {
      super(type);
      fields = type.getChildren().stream().map(ColumnWriter::of).toArray(ColumnWriter[]::new);
      getters = getters(type);
    }

    @Override
    void store(int row, Object value) {
      for (int i = 0; i < fields.length; i++) {
        if (value == null) {
          fields[i].setUnchecked(row, null);
        } else {
          fields[i].set(row, getters[i].getFieldOrNull((RowData) value));
        }
      }
    }

    @Override
    void encodeValues(int rows, BatchEncoder out) {
      for (ColumnWriter field : fields) {
        field.encode(rows, out);
      }
    }

    @Override
    long bytes(int rows) {
      return bytes(fields, rows);
    }
  }
}
