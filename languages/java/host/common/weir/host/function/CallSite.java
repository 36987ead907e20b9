package weir.host.function;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.apache.flink.table.catalog.DataTypeFactory;
import org.apache.flink.table.functions.FunctionDefinition;
import org.apache.flink.table.functions.UserDefinedFunction;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.inference.CallContext;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.utils.LogicalTypeCasts;

/** What a function may ask about its call. The result is null until it has been inferred. */
record CallSite(
    DataTypeFactory factory,
    UserDefinedFunction function,
    List<Argument> arguments,
    DataType result)
    implements CallContext {
  /** The call after the implicit casts to its parameters. */
  CallSite resolved(List<DataType> parameters, DataType inferred) {
    List<Argument> cast = new ArrayList<>(arguments);
    for (int i = 0; i < cast.size(); i++) {
      Argument given = arguments.get(i);
      LogicalType type = parameters.get(i).getLogicalType();
      if (!LogicalTypeCasts.supportsAvoidingCast(given.dataType().getLogicalType(), type)) {
        boolean staysLiteral =
            type.is(given.type().getTypeRoot()) || type.is(LogicalTypeFamily.NUMERIC);
        cast.set(i, new Argument(type, staysLiteral ? given.literal() : null, given.isNull()));
      }
    }
    return new CallSite(factory, function, cast, inferred);
  }

  @Override
  public DataTypeFactory getDataTypeFactory() {
    return factory;
  }

  @Override
  public FunctionDefinition getFunctionDefinition() {
    return function;
  }

  @Override
  public boolean isArgumentLiteral(int position) {
    return arguments.get(position).literal() != null || isArgumentNull(position);
  }

  @Override
  public boolean isArgumentNull(int position) {
    return arguments.get(position).isNull();
  }

  @Override
  public <T> Optional<T> getArgumentValue(int position, Class<T> wanted) {
    return arguments.get(position).value(wanted);
  }

  @Override
  public String getName() {
    return function.getClass().getSimpleName();
  }

  @Override
  public List<DataType> getArgumentDataTypes() {
    return arguments.stream().map(Argument::dataType).toList();
  }

  @Override
  public Optional<DataType> getOutputDataType() {
    return Optional.ofNullable(result);
  }

  @Override
  public boolean isGroupedAggregation() {
    return false;
  }
}
