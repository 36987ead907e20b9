package weir.host.function;

import java.math.BigDecimal;
import java.time.Duration;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.Period;
import java.time.ZoneOffset;
import java.util.HexFormat;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.StructuredType;
import org.apache.flink.table.types.logical.TimeType;
import org.apache.flink.table.types.logical.utils.LogicalTypeCasts;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.types.logical.utils.LogicalTypeDuplicator;
import org.apache.flink.table.types.logical.utils.LogicalTypeUtils;
import weir.host.arrow.SqlTypes;
import weir.host.bridge.Messages.JavaArgument;
import weir.host.library.RuntimeLibrary;

/** An argument of a call. The literal is null if there is none. */
record Argument(LogicalType type, String literal, boolean isNull) {
  static Argument of(JavaArgument message) {
    LogicalType type = SqlTypes.parse(message.type());
    return new Argument(
        type, message.literal().orElse(null), message.isNull() || type.is(LogicalTypeRoot.NULL));
  }

  Argument assumingNotNull() {
    return isNull ? this : new Argument(type.copy(false), literal, false);
  }

  /** The type that Flink's planner would show to the function. */
  DataType dataType() {
    return DataTypes.of(
        type.accept(
            new LogicalTypeDuplicator() {
              @Override
              protected LogicalType defaultMethod(LogicalType part) {
                LogicalType planned =
                    switch (part.getTypeRoot()) {
                      case INTERVAL_YEAR_MONTH ->
                          DataTypes.INTERVAL(DataTypes.MONTH()).getLogicalType();
                      case INTERVAL_DAY_TIME ->
                          DataTypes.INTERVAL(DataTypes.SECOND(3)).getLogicalType();
                      default -> part;
                    };
                return planned.copy(part.isNullable());
              }
            }));
  }

  /** The type in which the values travel to a parameter of the given type. */
  LogicalType castFor(LogicalType parameter) {
    // More digits would change nothing in Java, and in Arrow they narrow the range.
    boolean addsDigits =
        type.is(LogicalTypeFamily.TIMESTAMP)
            && type.is(parameter.getTypeRoot())
            && LogicalTypeChecks.getPrecision(type) <= LogicalTypeChecks.getPrecision(parameter);
    if (addsDigits
        || LogicalTypeCasts.supportsAvoidingCast(dataType().getLogicalType(), parameter)) {
      return type;
    }
    return parameter.accept(
        new LogicalTypeDuplicator() {
          @Override
          public LogicalType visit(TimeType time) {
            // Flink 1 keeps the milliseconds whatever the precision.
            return RuntimeLibrary.line().startsWith("1.")
                ? new TimeType(time.isNullable(), 3)
                : time;
          }

          @Override
          public LogicalType visit(StructuredType structured) {
            return LogicalTypeUtils.toRowType(structured).accept(this);
          }
        });
  }

  <T> Optional<T> value(Class<T> wanted) {
    return literal == null
        ? Optional.empty()
        : representations().filter(wanted::isInstance).map(wanted::cast).findFirst();
  }

  private Stream<Object> representations() {
    return switch (type.getTypeRoot()) {
      case CHAR, VARCHAR -> Stream.of(literal);
      case BOOLEAN -> Stream.of(Boolean.valueOf(literal));
      case BINARY, VARBINARY -> Stream.of(HexFormat.of().parseHex(literal));
      case TINYINT, SMALLINT, INTEGER, BIGINT, DECIMAL -> numbers(new BigDecimal(literal));
      case FLOAT, DOUBLE ->
          numbers(
              Double.isFinite(Double.parseDouble(literal))
                  ? new BigDecimal(literal)
                  : Double.valueOf(literal));
      case DATE -> Stream.of(LocalDate.parse(literal));
      case TIME_WITHOUT_TIME_ZONE -> Stream.of(LocalTime.parse(literal));
      case TIMESTAMP_WITHOUT_TIME_ZONE, TIMESTAMP_WITH_LOCAL_TIME_ZONE -> {
        LocalDateTime time = LocalDateTime.parse(literal.replace(' ', 'T'));
        yield Stream.of(time, time.toInstant(ZoneOffset.UTC));
      }
      case INTERVAL_YEAR_MONTH -> {
        long months =
            Period.parse(literal.replaceFirst("(\\d+)-(\\d+)", "P$1Y$2M")).toTotalMonths();
        yield Stream.of(Period.ofMonths((int) months), (int) months, months);
      }
      case INTERVAL_DAY_TIME -> {
        var duration =
            Duration.parse(literal.replaceFirst("(\\d+) (\\d+):(\\d+):(.+)", "P$1DT$2H$3M$4S"));
        yield Stream.of(duration, duration.toMillis());
      }
      default -> Stream.empty();
    };
  }

  private static Stream<Object> numbers(Number number) {
    return Stream.of(
        number,
        number.byteValue(),
        number.shortValue(),
        number.intValue(),
        number.longValue(),
        number.floatValue(),
        number.doubleValue());
  }
}
