package weir.host.tableapi;

import org.apache.flink.table.expressions.CallExpression;
import org.apache.flink.table.operations.CorrelatedFunctionQueryOperation;
import org.apache.flink.table.operations.QueryOperation;
import org.apache.flink.table.operations.SinkModifyOperation;

/** The table operations that are particular to Flink 2.3. */
final class TableLine {
  private TableLine() {}

  static CallExpression lateralCall(QueryOperation operation) {
    var lateral = (CorrelatedFunctionQueryOperation) operation;
    return lateral
        .getResolvedFunction()
        .toCallExpression(
            lateral.getArguments(), lateral.getResolvedSchema().toPhysicalRowDataType());
  }

  static String onConflict(SinkModifyOperation sink) {
    return sink.getConflictStrategy()
        .map(strategy -> "\nON CONFLICT DO " + strategy.getBehavior().name())
        .orElse("");
  }
}
