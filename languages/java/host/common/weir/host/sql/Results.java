package weir.host.sql;

import java.nio.charset.StandardCharsets;
import java.util.Iterator;
import java.util.Map;
import java.util.function.Function;
import org.apache.flink.formats.common.TimestampFormat;
import org.apache.flink.formats.json.JsonFormatOptions.MapNullKeyMode;
import org.apache.flink.formats.json.JsonRowDataSerializationSchema;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ArrayNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.table.api.internal.TableResultInternal;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Frame;
import weir.host.client.WeirException;

/** Sends results to {@code cli/src/develop/sql/hosted/output.rs}, which prints them. */
final class Results {
  private final Endpoint output;

  Results(Endpoint output) {
    this.output = output;
  }

  void query(TableResultInternal result, boolean bounded) throws Exception {
    boolean json = send(header("begin", result).put("bounded", bounded)).path("json").asBoolean();
    Function<RowData, String[]> encode = json ? asJson(result) : row -> asTexts(result, row);
    // The iterator closes itself at the end. After an error, the command cancels the job.
    for (Iterator<RowData> rows = result.collectInternal(); rows.hasNext(); ) {
      RowData row = rows.next();
      ObjectNode message = Frame.header("row").put("kind", row.getRowKind().toByteValue());
      addAll(message.putArray("cells"), encode.apply(row));
      send(message);
    }
    send(Frame.header("end"));
  }

  void table(TableResultInternal result) {
    ObjectNode message = header("table", result);
    ArrayNode rows = message.putArray("rows");
    result.collectInternal().forEachRemaining(row -> addAll(rows.addArray(), asTexts(result, row)));
    send(message);
  }

  void plan(TableResultInternal result) {
    send(Frame.header("plan").put("text", result.collectInternal().next().getString(0).toString()));
  }

  void settings(Map<String, String> settings) {
    ObjectNode message = Frame.header("table");
    message.putArray("columns").add("key").add("value");
    ArrayNode rows = message.putArray("rows");
    settings.forEach(
        (key, value) -> addAll(rows.addArray(), key, isSecret(key) ? "******" : value));
    send(message);
  }

  private static boolean isSecret(String key) {
    return key.matches("(?i).*(password|secret|token|credential|jaas|api[-_]?key|access-key).*");
  }

  private JsonNode send(ObjectNode message) {
    JsonNode reply = output.call(message).header();
    if (reply.path("failed").asBoolean()) {
      throw new WeirException("cannot print the result");
    }
    return reply;
  }

  private static ObjectNode header(String type, TableResultInternal result) {
    ObjectNode header = Frame.header(type);
    result.getResolvedSchema().getColumnNames().forEach(header.putArray("columns")::add);
    return header;
  }

  private static void addAll(ArrayNode array, String... cells) {
    for (String cell : cells) {
      array.add(cell);
    }
  }

  private static String[] asTexts(TableResultInternal result, RowData row) {
    String[] cells = result.getRowDataToStringConverter().convert(row);
    for (int at = 0; at < cells.length; at++) {
      cells[at] = row.isNullAt(at) ? null : cells[at];
    }
    return cells;
  }

  private static Function<RowData, String[]> asJson(TableResultInternal result) throws Exception {
    RowType type = (RowType) result.getResolvedSchema().toSourceRowDataType().getLogicalType();
    var format =
        new JsonRowDataSerializationSchema(
            type, TimestampFormat.SQL, MapNullKeyMode.LITERAL, "null", true, false);
    format.open(null);
    return row -> new String[] {new String(format.serialize(row), StandardCharsets.UTF_8)};
  }
}
