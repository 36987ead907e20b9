package weir.host.function;

import java.util.List;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.data.conversion.DataStructureConverter;
import org.apache.flink.table.data.conversion.DataStructureConverters;
import org.apache.flink.table.data.conversion.IdentityConverter;
import org.apache.flink.table.functions.UserDefinedFunction;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.RowType.RowField;
import org.apache.flink.table.types.logical.utils.LogicalTypeUtils;
import weir.host.arrow.ArrowReader;
import weir.host.arrow.SqlTypes;

/** Evaluates one call on a row, with Flink's conversions between SQL values and Java objects. */
final class Call {
  final CallSpec spec;
  final Signature signature;
  final UserDefinedFunction function;

  private final Invoker invoker;
  private final List<DataStructureConverter<Object, Object>> converters;
  private final DataStructureConverter<Object, Object> resultConverter;
  private final Consumer<Object> rangeCheck;

  Call(CallSpec spec, Signature signature, UserDefinedFunction function, ClassLoader loader)
      throws ReflectiveOperationException {
    if (spec.isTable() != signature.isTable()
        || !haveSameClasses(List.of(spec.result()), List.of(signature.resultType()))
        || !haveSameClasses(spec.types(), signature.argumentTypes())) {
      throw new ValidationException(
          "it was planned from %s to %s, but its code now goes from %s to %s; submit the job again"
              .formatted(
                  spec.types(), spec.result(), signature.argumentTypes(), signature.resultType()));
    }
    this.spec = spec;
    this.signature = signature;
    this.function = function;
    invoker = Invoker.compile(signature, loader);
    converters = signature.parameters().stream().map(Call::converter).toList();
    converters.forEach(converter -> converter.open(loader));
    resultConverter = converter(signature.result());
    resultConverter.open(loader);
    rangeCheck = Decimals.rangeCheck(signature.result());
  }

  private static DataStructureConverter<Object, Object> converter(DataType type) {
    return type.getLogicalType().is(LogicalTypeRoot.NULL)
        ? new IdentityConverter<>()
        : DataStructureConverters.getConverter(type);
  }

  /** The engine does not keep every length and nullability, so only the representation counts. */
  private static boolean haveSameClasses(List<LogicalType> planned, List<LogicalType> actual) {
    return planned.size() == actual.size()
        && IntStream.range(0, planned.size())
            .allMatch(index -> hasSameClass(planned.get(index), actual.get(index)));
  }

  private static boolean hasSameClass(LogicalType planned, LogicalType actual) {
    return planned.is(LogicalTypeRoot.NULL)
        || actual.is(LogicalTypeRoot.NULL)
        || LogicalTypeUtils.toInternalConversionClass(planned)
                == LogicalTypeUtils.toInternalConversionClass(actual)
            && haveSameClasses(children(planned), children(actual));
  }

  private static List<LogicalType> children(LogicalType type) {
    return SqlTypes.children(type).stream().map(RowField::getType).toList();
  }

  boolean appliesTo(ArrowReader input, int row) {
    return spec.condition() == CallSpec.UNCONDITIONAL
        || Boolean.TRUE.equals(input.value(row, spec.condition()));
  }

  Object invoke(ArrowReader input, int row) throws Throwable {
    int[] columns = spec.columns();
    Object[] arguments = new Object[converters.size()];
    for (int i = 0; i < columns.length; i++) {
      Object value = input.value(row, columns[i]);
      if (value != null) {
        arguments[i] = converters.get(i).toExternal(value);
      } else if (signature.parameters().get(i).getConversionClass().isPrimitive()) {
        throw new NullPointerException(
            "argument "
                + (i + 1)
                + " is NULL, but its parameter is primitive; declare a boxed type");
      }
    }
    return invoker.invoke(function, arguments);
  }

  /** Converts what the function has returned or collected. An overflow is its row's error. */
  Object toInternal(Object result) {
    try {
      rangeCheck.accept(result);
      return resultConverter.toInternalOrNull(result);
    } catch (ArithmeticException overflow) {
      throw overflow;
    } catch (RuntimeException mismatch) {
      throw returned("a value that is not of type " + signature.result() + ": " + mismatch);
    }
  }

  Failure returned(String problem) {
    return Failure.fatal(spec.name(), "returned " + problem);
  }
}
