package weir.host.function;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.flink.table.types.logical.BooleanType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import weir.host.arrow.SqlTypes;
import weir.host.bridge.Messages.FunctionCall;
import weir.host.bridge.Messages.JavaCall;

/** A call as the task manager describes it. Column numbers refer to the batches that it sends. */
record CallSpec(
    String name,
    boolean isTable,
    JavaCall code,
    int[] columns,
    List<LogicalType> types,
    int condition,
    LogicalType result) {
  static final int UNCONDITIONAL = -1;

  static CallSpec of(FunctionCall call) {
    return new CallSpec(
        call.name(),
        call.isTable(),
        call.code(),
        call.columns().stream().mapToInt(Integer::intValue).toArray(),
        call.types().stream().map(SqlTypes::parse).toList(),
        call.condition().orElse(UNCONDITIONAL),
        SqlTypes.parse(call.resultType()));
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
