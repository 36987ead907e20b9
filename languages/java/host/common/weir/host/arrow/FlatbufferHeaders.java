package weir.host.arrow;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.function.IntFunction;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.flink.api.python.shaded.com.google.flatbuffers.FlatBufferBuilder;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Buffer;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Date;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.DateUnit;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Decimal;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Duration;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Endianness;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Field;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.FieldNode;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.FloatingPoint;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Int;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Interval;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.IntervalUnit;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.KeyValue;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Message;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.MessageHeader;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.MetadataVersion;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Precision;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.RecordBatch;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Schema;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Time;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.TimeUnit;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Timestamp;
import org.apache.flink.api.python.shaded.org.apache.arrow.flatbuf.Type;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType.RowField;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;

/** Only {@link HeaderLoader} can load this, so it may use only the public parts of its package. */
public final class FlatbufferHeaders implements IpcHeaders {
  private record TypeTable(byte tag, int offset) {}

  @Override
  public byte[] writeSchema(
      List<RowField> columns, boolean isFirstUnsigned, Map<String, String> metadata) {
    var out = new FlatBufferBuilder();
    int fields = fields(out, columns, isFirstUnsigned);
    int[] entries =
        metadata.entrySet().stream()
            .mapToInt(entry ->
                KeyValue.createKeyValue(
                    out, string(out, entry.getKey()), string(out, entry.getValue())))
            .toArray();
    int custom = Schema.createCustomMetadataVector(out, entries);
    return message(
        out,
        MessageHeader.Schema,
        Schema.createSchema(out, Endianness.Little, fields, custom, 0),
        0);
  }

  /** The builder's own encoder refuses unpaired surrogates. */
  private static int string(FlatBufferBuilder out, String text) {
    return out.createString(StandardCharsets.UTF_8.encode(text));
  }

  private static int fields(FlatBufferBuilder out, List<RowField> fields, boolean isFirstUnsigned) {
    int[] offsets = new int[fields.size()];
    for (int i = 0; i < offsets.length; i++) {
      LogicalType type = fields.get(i).getType();
      int name = string(out, fields.get(i).getName());
      int children = fields(out, SqlTypes.children(type), false);
      TypeTable table = type(out, type, i > 0 || !isFirstUnsigned);
      offsets[i] =
          Field.createField(
              out, name, type.isNullable(), table.tag(), table.offset(), 0, children, 0);
    }
    return out.createVectorOfTables(offsets);
  }

  private static TypeTable type(FlatBufferBuilder out, LogicalType type, boolean isSigned) {
    int bits = SqlTypes.width(type) * Byte.SIZE;
    return switch (type.getTypeRoot()) {
      case NULL -> plain(out, Type.Null);
      case BOOLEAN -> plain(out, Type.Bool);
      case CHAR, VARCHAR -> plain(out, Type.Utf8);
      case BINARY, VARBINARY -> plain(out, Type.Binary);
      case ARRAY -> plain(out, Type.List);
      case MAP, MULTISET -> plain(out, Type.Map);
      case ROW -> plain(out, Type.Struct_);
      case TINYINT, SMALLINT, INTEGER, BIGINT ->
          new TypeTable(Type.Int, Int.createInt(out, bits, isSigned));
      case FLOAT ->
          new TypeTable(
              Type.FloatingPoint, FloatingPoint.createFloatingPoint(out, Precision.SINGLE));
      case DOUBLE ->
          new TypeTable(
              Type.FloatingPoint, FloatingPoint.createFloatingPoint(out, Precision.DOUBLE));
      case DECIMAL ->
          new TypeTable(
              Type.Decimal,
              Decimal.createDecimal(
                  out,
                  LogicalTypeChecks.getPrecision(type),
                  LogicalTypeChecks.getScale(type),
                  bits));
      case DATE -> new TypeTable(Type.Date, Date.createDate(out, DateUnit.DAY));
      case TIME_WITHOUT_TIME_ZONE ->
          new TypeTable(Type.Time, Time.createTime(out, TimeUnit.MILLISECOND, bits));
      case TIMESTAMP_WITHOUT_TIME_ZONE -> timestamp(out, type, 0);
      case TIMESTAMP_WITH_LOCAL_TIME_ZONE -> timestamp(out, type, string(out, "UTC"));
      case INTERVAL_YEAR_MONTH ->
          new TypeTable(Type.Interval, Interval.createInterval(out, IntervalUnit.YEAR_MONTH));
      case INTERVAL_DAY_TIME ->
          new TypeTable(Type.Duration, Duration.createDuration(out, TimeUnit.MILLISECOND));
      default -> throw new IllegalArgumentException("no Arrow type for " + type);
    };
  }

  private static TypeTable plain(FlatBufferBuilder out, byte tag) {
    out.startTable(0);
    return new TypeTable(tag, out.endTable());
  }

  private static TypeTable timestamp(FlatBufferBuilder out, LogicalType type, int zone) {
    short unit =
        switch (SqlTypes.ticksPerMillisecond(type)) {
          case 1 -> TimeUnit.MILLISECOND;
          case 1_000 -> TimeUnit.MICROSECOND;
          default -> TimeUnit.NANOSECOND;
        };
    return new TypeTable(Type.Timestamp, Timestamp.createTimestamp(out, unit, zone));
  }

  @Override
  public byte[] writeBatch(Batch batch) {
    var out = new FlatBufferBuilder();
    // Flatbuffers are built from the end.
    RecordBatch.startNodesVector(out, batch.nodes().size());
    for (int i = batch.nodes().size() - 1; i >= 0; i--) {
      FieldNode.createFieldNode(out, batch.nodes().get(i).length(), batch.nodes().get(i).nulls());
    }
    int nodes = out.endVector();
    RecordBatch.startBuffersVector(out, batch.buffers().size());
    for (int i = batch.buffers().size() - 1; i >= 0; i--) {
      Buffer.createBuffer(out, batch.buffers().get(i).offset(), batch.buffers().get(i).length());
    }
    int header = RecordBatch.createRecordBatch(out, batch.rows(), nodes, out.endVector(), 0);
    return message(out, MessageHeader.RecordBatch, header, batch.bodyBytes());
  }

  private static byte[] message(FlatBufferBuilder out, byte tag, int header, int bodyBytes) {
    out.finish(Message.createMessage(out, MetadataVersion.V5, tag, header, bodyBytes, 0));
    return out.sizedByteArray();
  }

  @Override
  public String readLayout(ByteBuffer header) {
    var schema = (Schema) message(header, MessageHeader.Schema).header(new Schema());
    return layouts(schema.fieldsLength(), schema::fields);
  }

  private static String layouts(int count, IntFunction<Field> fields) {
    return IntStream.range(0, count)
        .mapToObj(fields)
        .map(FlatbufferHeaders::layout)
        .collect(Collectors.joining(", ", "<", ">"));
  }

  private static String layout(Field field) {
    String name = field.typeType() < Type.names.length ? Type.name(field.typeType()) : "View";
    return switch (field.typeType()) {
      case Type.Int -> name + ((Int) field.type(new Int())).bitWidth();
      case Type.FloatingPoint ->
          Precision.name(((FloatingPoint) field.type(new FloatingPoint())).precision());
      case Type.Decimal -> name + " with scale " + ((Decimal) field.type(new Decimal())).scale();
      case Type.Date -> name + " " + DateUnit.name(((Date) field.type(new Date())).unit());
      case Type.Time -> name + " " + TimeUnit.name(((Time) field.type(new Time())).unit());
      case Type.Timestamp ->
          name + " " + TimeUnit.name(((Timestamp) field.type(new Timestamp())).unit());
      case Type.Duration ->
          name + " " + TimeUnit.name(((Duration) field.type(new Duration())).unit());
      // The arguments of functions have plain integers for months.
      case Type.Interval ->
          ((Interval) field.type(new Interval())).unit() == IntervalUnit.YEAR_MONTH
              ? "Int32"
              : name;
      case Type.List, Type.Map, Type.Struct_ ->
          name + layouts(field.childrenLength(), field::children);
      default -> name;
    };
  }

  @Override
  public Batch readBatch(ByteBuffer header) {
    Message message = message(header, MessageHeader.RecordBatch);
    var batch = (RecordBatch) message.header(new RecordBatch());
    if (batch.compression() != null) {
      throw new IllegalArgumentException("the Arrow batch is compressed");
    }
    List<Node> nodes =
        IntStream.range(0, batch.nodesLength())
            .mapToObj(batch::nodes)
            .map(node -> new Node((int) node.length(), (int) node.nullCount()))
            .toList();
    List<Span> buffers =
        IntStream.range(0, batch.buffersLength())
            .mapToObj(batch::buffers)
            .map(buffer -> new Span((int) buffer.offset(), (int) buffer.length()))
            .toList();
    return new Batch((int) batch.length(), nodes, buffers, (int) message.bodyLength());
  }

  private static Message message(ByteBuffer header, byte expected) {
    Message message = Message.getRootAsMessage(header);
    if (message.headerType() != expected) {
      throw new IllegalArgumentException("expected an Arrow " + MessageHeader.name(expected));
    }
    return message;
  }
}
