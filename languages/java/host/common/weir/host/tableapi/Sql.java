package weir.host.tableapi;

import java.math.BigDecimal;
import java.time.Duration;
import java.time.Period;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.flink.table.expressions.ValueLiteralExpression;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.utils.EncodingUtils;
import weir.host.arrow.SqlTypes;
import weir.host.library.NeedsFlink;

/** Small pieces of SQL. */
final class Sql {
  private Sql() {}

  static String name(String name) {
    return EncodingUtils.escapeIdentifier(name);
  }

  static String names(List<String> names) {
    return list(names, Sql::name);
  }

  static String string(String value) {
    return "'" + EncodingUtils.escapeSingleQuotes(value) + "'";
  }

  static <T> String list(List<T> items, Function<T, String> writer) {
    return items.stream().map(writer).collect(Collectors.joining(", "));
  }

  static String type(LogicalType type) {
    Optional<LogicalType> unsupported = SqlTypes.unsupported(type);
    if (unsupported.isPresent()) {
      throw new NeedsFlink("it uses the type " + unsupported.get().asSummaryString());
    }
    // The type of '' cannot be declared.
    boolean isEmpty =
        type.is(LogicalTypeFamily.CHARACTER_STRING) && LogicalTypeChecks.hasLength(type, 0);
    return isEmpty ? "STRING" : SqlTypes.text(type);
  }

  static String cast(String value, LogicalType type) {
    return "CAST(" + value + " AS " + type(type.copy(true)) + ")";
  }

  /** Flink's own text loses the types of some literals, and the values of some intervals. */
  static String literal(ValueLiteralExpression literal) {
    LogicalType type = literal.getOutputDataType().getLogicalType();
    if (literal.isNull()) {
      return type.is(LogicalTypeRoot.NULL) ? "NULL" : cast("NULL", type);
    }
    return switch (type.getTypeRoot()) {
      case DECIMAL ->
          cast(literal.getValueAs(BigDecimal.class).orElseThrow().toPlainString(), type);
      case INTERVAL_DAY_TIME -> interval(literal.getValueAs(Duration.class).orElseThrow());
      case INTERVAL_YEAR_MONTH ->
          "INTERVAL '"
              + literal.getValueAs(Period.class).orElseThrow().toTotalMonths()
              + "' MONTH(9)";
      case VARCHAR,
          VARBINARY,
          TIME_WITHOUT_TIME_ZONE,
          TIMESTAMP_WITHOUT_TIME_ZONE,
          TIMESTAMP_WITH_LOCAL_TIME_ZONE ->
          cast(literal.asSerializableString(), type);
      default -> literal.asSerializableString();
    };
  }

  private static String interval(Duration duration) {
    Duration length = duration.abs();
    return String.format(
        Locale.ROOT,
        "INTERVAL '%s%d %02d:%02d:%02d.%03d' DAY(6) TO SECOND(3)",
        duration.isNegative() ? "-" : "",
        length.toDays(),
        length.toHoursPart(),
        length.toMinutesPart(),
        length.toSecondsPart(),
        length.toMillisPart());
  }
}
