package weir.host.function;

import java.util.List;
import org.apache.flink.table.functions.TableFunction;
import org.apache.flink.table.functions.UserDefinedFunction;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.extraction.ExtractionUtils;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.RowType.RowField;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.types.logical.utils.LogicalTypeUtils;
import weir.host.arrow.SqlTypes;
import weir.host.bridge.Messages.JavaSignature;

/**
 * A resolved call. {@code parameters} and {@code result} have the classes that {@code eval} uses,
 * and the other types are those of the engine's columns. Omitted optional parameters have no
 * column.
 */
record Signature(
    UserDefinedFunction function,
    List<DataType> parameters,
    DataType result,
    List<LogicalType> argumentTypes,
    boolean isDeterministic) {
  boolean isTable() {
    return function instanceof TableFunction;
  }

  /** These select the overload. Flink boxes every argument. */
  List<Class<?>> argumentClasses() {
    return parameters.stream()
        .<Class<?>>map(type -> ExtractionUtils.primitiveToWrapper(type.getConversionClass()))
        .toList();
  }

  boolean returnsRows() {
    return LogicalTypeChecks.isCompositeType(result.getLogicalType());
  }

  LogicalType resultType() {
    LogicalType type = result.getLogicalType();
    if (!isTable()) {
      return type;
    }
    return returnsRows()
        ? LogicalTypeUtils.toRowType(type).copy(true)
        : new RowType(List.of(new RowField("EXPR$0", type)));
  }

  JavaSignature describe() {
    return new JavaSignature()
        .isTableFunction(isTable())
        .argumentTypes(argumentTypes.stream().map(SqlTypes::text).toList())
        .resultType(SqlTypes.text(resultType()))
        .nonDeterministic(!isDeterministic);
  }
}
