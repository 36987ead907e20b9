package weir.host.function;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.table.types.logical.BooleanType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import weir.host.arrow.SqlTypes;

/** A call as the task manager describes it. Column numbers refer to the batches that it sends. */
record CallSpec(
    String name,
    boolean isTable,
    JsonNode code,
    int[] columns,
    List<LogicalType> types,
    int condition,
    LogicalType result) {
  static final int UNCONDITIONAL = -1;

  static CallSpec of(JsonNode json) {
    JsonNode arguments = json.path("arguments");
    int[] columns = new int[arguments.size()];
    List<LogicalType> types = new ArrayList<>();
    for (int i = 0; i < columns.length; i++) {
      columns[i] = arguments.get(i).get(0).asInt();
      types.add(SqlTypes.parse(arguments.get(i).get(1).asText()));
    }
    return new CallSpec(
        json.path("name").asText(),
        json.path("kind").asText().equals("table"),
        json.path("java"),
        columns,
        types,
        json.path("condition").asInt(UNCONDITIONAL),
        SqlTypes.parse(json.path("result_type").asText()));
  }

  /** Each column of a batch is an argument or a condition of some call. */
  static RowType inputType(List<CallSpec> calls) {
    Map<Integer, LogicalType> types = new TreeMap<>();
    for (CallSpec call : calls) {
      if (call.condition != UNCONDITIONAL) {
        types.put(call.condition, new BooleanType());
      }
      for (int i = 0; i < call.columns.length; i++) {
        types.put(call.columns[i], call.types.get(i));
      }
    }
    return RowType.of(types.values().toArray(LogicalType[]::new));
  }
}
