package weir.host.function;

import java.lang.reflect.Field;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.extraction.ExtractionUtils;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.types.Row;

/** Finds the decimals in a result that Flink's converters would turn into NULL. */
final class Decimals {
  private Decimals() {}

  /** The check throws an ArithmeticException. It leaves a wrong class to the converter. */
  static Consumer<Object> rangeCheck(DataType type) {
    var logical = type.getLogicalType();
    if (!LogicalTypeChecks.hasNested(logical, part -> part.is(LogicalTypeRoot.DECIMAL))) {
      return value -> {};
    }
    if (logical instanceof DecimalType decimal) {
      return value -> check(value, decimal);
    }
    List<Consumer<Object>> parts = type.getChildren().stream().map(Decimals::rangeCheck).toList();
    if (LogicalTypeChecks.isCompositeType(logical)) {
      return ofFields(type, parts);
    }
    return value -> {
      if (value instanceof Map<?, ?> map) {
        map.keySet().forEach(parts.get(0));
        map.values().forEach(parts.get(parts.size() - 1));
      } else if (value instanceof List<?> list) {
        list.forEach(parts.get(0));
      } else if (value instanceof Object[] array) {
        Arrays.asList(array).forEach(parts.get(0));
      }
    };
  }

  private static void check(Object value, DecimalType type) {
    if (value instanceof BigDecimal number
        && DecimalData.fromBigDecimal(number, type.getPrecision(), type.getScale()) == null) {
      throw new ArithmeticException(
          "the result has a value outside of the range of " + type + "; declare a wider type");
    }
  }

  private static Consumer<Object> ofFields(DataType type, List<Consumer<Object>> parts) {
    List<String> names = LogicalTypeChecks.getFieldNames(type.getLogicalType());
    Class<?> owner = type.getConversionClass();
    List<Field> members = new ArrayList<>();
    if (type.getLogicalType().is(LogicalTypeRoot.STRUCTURED_TYPE)
        && !owner.isInterface()
        && owner != Row.class) {
      names.forEach(name -> members.add(ExtractionUtils.getStructuredField(owner, name)));
      members.forEach(member -> member.setAccessible(true));
    }
    return value -> {
      for (int i = 0; i < parts.size(); i++) {
        if (value instanceof Row row) {
          parts.get(i).accept(field(row, i, names.get(i)));
        } else if (!members.isEmpty() && owner.isInstance(value)) {
          parts.get(i).accept(read(members.get(i), value));
        }
      }
    };
  }

  private static Object field(Row row, int position, String name) {
    boolean hasOnlyNames = row.getFieldNames(false) != null;
    return hasOnlyNames ? row.getField(name) : row.getField(position);
  }

  private static Object read(Field member, Object owner) {
    try {
      return member.get(owner);
    } catch (IllegalAccessException denied) {
      throw new IllegalStateException(denied);
    }
  }
}
