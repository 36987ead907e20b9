package weir.host.arrow;

import java.lang.reflect.Array;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.IntBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.GenericArrayData;
import org.apache.flink.table.data.GenericMapData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeUtils;

/** Assigns the buffers of one batch to its columns, which must be taken in order. */
final class BatchDecoder {
  interface Column {
    Object get(int row);
  }

  private final Iterator<IpcHeaders.Node> nodes;
  private final Iterator<IpcHeaders.Span> buffers;
  private final ByteBuffer body;

  BatchDecoder(IpcHeaders.Batch batch, ByteBuffer body) {
    this.nodes = batch.nodes().iterator();
    this.buffers = batch.buffers().iterator();
    this.body = body;
  }

  Column next(LogicalType type) {
    boolean hasNulls = nodes.next().nulls() > 0;
    if (type.is(LogicalTypeRoot.NULL)) {
      return row -> null;
    }
    ByteBuffer validity = buffer();
    Column values = type instanceof RowType ? rows(type) : values(type, buffer());
    return hasNulls ? row -> bit(validity, row) ? values.get(row) : null : values;
  }

  private ByteBuffer buffer() {
    IpcHeaders.Span span = buffers.next();
    return body.slice(span.offset(), span.length()).order(ByteOrder.LITTLE_ENDIAN);
  }

  private static boolean bit(ByteBuffer bits, int index) {
    return (bits.get(index >> 3) >> (index & 7) & 1) != 0;
  }

  private Column values(LogicalType type, ByteBuffer data) {
    return switch (type.getTypeRoot()) {
      case BOOLEAN -> row -> bit(data, row);
      case TINYINT -> data::get;
      case SMALLINT -> row -> data.getShort(row * 2);
      case INTEGER, DATE, TIME_WITHOUT_TIME_ZONE, INTERVAL_YEAR_MONTH ->
          row -> data.getInt(row * 4);
      case BIGINT, INTERVAL_DAY_TIME -> row -> data.getLong(row * 8);
      case FLOAT -> row -> data.getFloat(row * 4);
      case DOUBLE -> row -> data.getDouble(row * 8);
      case DECIMAL -> decimals((DecimalType) type, data);
      case TIMESTAMP_WITHOUT_TIME_ZONE, TIMESTAMP_WITH_LOCAL_TIME_ZONE ->
          timestamps(SqlTypes.ticksPerMillisecond(type), data);
      case CHAR, VARCHAR -> strings(data.asIntBuffer(), buffer());
      case BINARY, VARBINARY -> binaries(data.asIntBuffer(), buffer());
      case ARRAY -> arrays(type.getChildren().get(0), data.asIntBuffer());
      case MAP, MULTISET -> maps(SqlTypes.children(type).get(0).getType(), data.asIntBuffer());
      default -> throw new IllegalArgumentException("no Arrow type for " + type);
    };
  }

  private static Column decimals(DecimalType type, ByteBuffer data) {
    int precision = type.getPrecision();
    int scale = type.getScale();
    if (DecimalData.isCompact(precision)) {
      return row -> DecimalData.fromUnscaledLong(data.getLong(row * 16), precision, scale);
    }
    return row -> {
      var bigEndian =
          ByteBuffer.allocate(16)
              .putLong(data.getLong(row * 16 + 8))
              .putLong(data.getLong(row * 16));
      DecimalData value = DecimalData.fromUnscaledBytes(bigEndian.array(), precision, scale);
      if (value == null) {
        throw new IllegalArgumentException("a value is outside of the range of " + type);
      }
      return value;
    };
  }

  private static Column timestamps(int ticks, ByteBuffer data) {
    if (ticks == 1) {
      return row -> TimestampData.fromEpochMillis(data.getLong(row * 8));
    }
    int nanosPerTick = 1_000_000 / ticks;
    return row -> {
      long value = data.getLong(row * 8);
      return TimestampData.fromEpochMillis(
          Math.floorDiv(value, ticks), Math.floorMod(value, ticks) * nanosPerTick);
    };
  }

  /** Most readers want a String, and the JDK decodes faster than Flink. */
  private static Column strings(IntBuffer offsets, ByteBuffer data) {
    return row -> {
      int start = offsets.get(row);
      int length = offsets.get(row + 1) - start;
      return StringData.fromString(
          new String(data.array(), data.arrayOffset() + start, length, StandardCharsets.UTF_8));
    };
  }

  private static Column binaries(IntBuffer offsets, ByteBuffer data) {
    return row -> {
      byte[] value = new byte[offsets.get(row + 1) - offsets.get(row)];
      data.get(offsets.get(row), value);
      return value;
    };
  }

  private Column arrays(LogicalType element, IntBuffer offsets) {
    Column elements = next(element);
    // Flink's converters cast the array itself.
    Class<?> component = LogicalTypeUtils.toInternalConversionClass(element);
    return row -> {
      int start = offsets.get(row);
      var array = (Object[]) Array.newInstance(component, offsets.get(row + 1) - start);
      for (int i = 0; i < array.length; i++) {
        array[i] = elements.get(start + i);
      }
      return new GenericArrayData(array);
    };
  }

  private Column maps(LogicalType entryType, IntBuffer offsets) {
    Column entries = next(entryType);
    return row -> {
      Map<Object, Object> map = new LinkedHashMap<>();
      for (int i = offsets.get(row); i < offsets.get(row + 1); i++) {
        var entry = (GenericRowData) entries.get(i);
        map.put(entry.getField(0), entry.getField(1));
      }
      return new GenericMapData(map);
    };
  }

  private Column rows(LogicalType type) {
    Column[] fields = type.getChildren().stream().map(this::next).toArray(Column[]::new);
    return row -> {
      var value = new GenericRowData(fields.length);
      for (int i = 0; i < fields.length; i++) {
        value.setField(i, fields[i].get(row));
      }
      return value;
    };
  }
}
