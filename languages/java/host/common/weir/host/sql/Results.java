package weir.host.sql;

import java.nio.charset.StandardCharsets;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.flink.formats.common.TimestampFormat;
import org.apache.flink.formats.json.JsonFormatOptions.MapNullKeyMode;
import org.apache.flink.formats.json.JsonRowDataSerializationSchema;
import org.apache.flink.table.api.internal.TableResultInternal;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages.SqlCell;
import weir.host.bridge.Messages.SqlOutput;
import weir.host.bridge.Messages.SqlPrinted;
import weir.host.bridge.Messages.SqlQuery;
import weir.host.bridge.Messages.SqlRow;
import weir.host.bridge.Messages.SqlTable;
import weir.host.client.WeirException;

/** Sends results to {@code cli/src/develop/sql/hosted/output.rs}, which prints them. */
final class Results {
  private final Endpoint output;

  Results(Endpoint output) {
    this.output = output;
  }

  void query(TableResultInternal result, boolean bounded) throws Exception {
    var query = new SqlQuery().columns(result.getResolvedSchema().getColumnNames());
    boolean json = send(new SqlOutput().begin(query.bounded(bounded))).wantsJson();
    Function<RowData, String[]> encode = json ? asJson(result) : row -> asTexts(result, row);
    // The iterator closes itself at the end. After an error, the command cancels the job.
    for (Iterator<RowData> rows = result.collectInternal(); rows.hasNext(); ) {
      RowData row = rows.next();
      send(new SqlOutput().row(row(encode.apply(row)).kind(row.getRowKind().toByteValue())));
    }
    send(new SqlOutput().end(true));
  }

  void table(TableResultInternal result) {
    SqlTable table = new SqlTable().columns(result.getResolvedSchema().getColumnNames());
    result.collectInternal().forEachRemaining(row -> table.addToRows(row(asTexts(result, row))));
    send(new SqlOutput().table(table));
  }

  void plan(TableResultInternal result) {
    send(new SqlOutput().plan(result.collectInternal().next().getString(0).toString()));
  }

  void settings(Map<String, String> settings) {
    SqlTable table = new SqlTable().columns(List.of("key", "value"));
    settings.forEach((key, value) -> table.addToRows(row(key, isSecret(key) ? "******" : value)));
    send(new SqlOutput().table(table));
  }

  private static boolean isSecret(String key) {
    return key.matches("(?i).*(password|secret|token|credential|jaas|api[-_]?key|access-key).*");
  }

  private SqlPrinted send(SqlOutput message) {
    SqlPrinted reply = new SqlPrinted(output.call(message).message());
    if (reply.failed()) {
      throw new WeirException("cannot print the result");
    }
    return reply;
  }

  private static SqlRow row(String... cells) {
    SqlRow row = new SqlRow();
    for (String cell : cells) {
      row.addToCells(new SqlCell().text(cell));
    }
    return row;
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
