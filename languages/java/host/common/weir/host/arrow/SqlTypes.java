package weir.host.arrow;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.flink.table.types.logical.IntType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.RowType.RowField;
import org.apache.flink.table.types.logical.TinyIntType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.types.logical.utils.LogicalTypeParser;
import org.apache.flink.table.utils.EncodingUtils;

/** Translates between Flink's types and those of {@code engine/dataflow/src/types.rs}. */
public final class SqlTypes {
  /** The type of an empty literal, which Flink's parser refuses, or a quoted name to skip. */
  private static final Pattern EMPTY = Pattern.compile("`[^`]*`|\\b(?:VAR)?(CHAR|BINARY)\\(0\\)");

  private SqlTypes() {}

  public static LogicalType parse(String text) {
    String declarable =
        EMPTY.matcher(text).replaceAll(match -> match.group(1) == null ? "$0" : "VAR$1(1)");
    return LogicalTypeParser.parse(declarable, SqlTypes.class.getClassLoader());
  }

  /** The first part of the type that Weir has no type for. */
  public static Optional<LogicalType> unsupported(LogicalType type) {
    if (LogicalTypeChecks.hasLegacyTypes(type)) {
      return Optional.of(type);
    }
    return switch (type.getTypeRoot()) {
      case BOOLEAN, CHAR, VARCHAR, BINARY, VARBINARY, NULL -> Optional.empty();
      case ARRAY, MAP, MULTISET, ROW ->
          type.getChildren().stream().flatMap(child -> unsupported(child).stream()).findFirst();
      default -> width(type) > 0 ? Optional.empty() : Optional.of(type);
    };
  }

  /** A supported type as Weir writes it. */
  public static String text(LogicalType type) {
    String name =
        switch (type.getTypeRoot()) {
          case TIME_WITHOUT_TIME_ZONE ->
              "TIME(" + Math.min(LogicalTypeChecks.getPrecision(type), 3) + ")";
          case TIMESTAMP_WITHOUT_TIME_ZONE ->
              "TIMESTAMP(" + LogicalTypeChecks.getPrecision(type) + ")";
          case TIMESTAMP_WITH_LOCAL_TIME_ZONE ->
              "TIMESTAMP_LTZ(" + LogicalTypeChecks.getPrecision(type) + ")";
          case INTERVAL_YEAR_MONTH -> "INTERVAL YEAR TO MONTH";
          case INTERVAL_DAY_TIME -> "INTERVAL DAY TO SECOND";
          case ARRAY, MAP, MULTISET ->
              type.getChildren().stream()
                  .map(SqlTypes::text)
                  .collect(Collectors.joining(", ", type.getTypeRoot() + "<", ">"));
          case ROW ->
              ((RowType) type)
                  .getFields().stream()
                      .map(field ->
                          EncodingUtils.escapeIdentifier(field.getName())
                              + " "
                              + text(field.getType()))
                      .collect(Collectors.joining(", ", "ROW<", ">"));
          default -> type.copy(true).asSummaryString();
        };
    return type.isNullable() ? name : name + " NOT NULL";
  }

  /** The children of the type's Arrow field. */
  public static List<RowField> children(LogicalType type) {
    List<LogicalType> children = type.getChildren();
    return switch (type.getTypeRoot()) {
      case ARRAY -> List.of(new RowField("item", children.get(0)));
      case MAP -> entries(children.get(0), children.get(1));
      case MULTISET -> entries(children.get(0), new IntType(false));
      case ROW -> ((RowType) type).getFields();
      default -> List.of();
    };
  }

  private static List<RowField> entries(LogicalType key, LogicalType value) {
    LogicalType required = key.is(LogicalTypeRoot.NULL) ? key : key.copy(false);
    var pair = List.of(new RowField("key", required), new RowField("value", value));
    return List.of(new RowField("entries", new RowType(false, pair)));
  }

  /** The bytes of one value, or 0 if that is no fixed, whole number. */
  public static int width(LogicalType type) {
    return switch (type.getTypeRoot()) {
      case TINYINT -> 1;
      case SMALLINT -> 2;
      case INTEGER, FLOAT, DATE, TIME_WITHOUT_TIME_ZONE, INTERVAL_YEAR_MONTH -> 4;
      case BIGINT,
          DOUBLE,
          INTERVAL_DAY_TIME,
          TIMESTAMP_WITHOUT_TIME_ZONE,
          TIMESTAMP_WITH_LOCAL_TIME_ZONE ->
          8;
      case DECIMAL -> 16;
      default -> 0;
    };
  }

  public static int ticksPerMillisecond(LogicalType timestamp) {
    int precision = LogicalTypeChecks.getPrecision(timestamp);
    return precision <= 3 ? 1 : precision <= 6 ? 1_000 : 1_000_000;
  }

  /** The columns of a batch. NOT NULL is left to the engine, which has settings for it. */
  static List<RowField> columns(RowType type, boolean withRowKind) {
    unsupported(type)
        .ifPresent(part -> {
          throw new IllegalArgumentException("the native engine does not have the type " + part);
        });
    List<RowField> columns = new ArrayList<>();
    for (RowField field : type.getFields()) {
      columns.add(new RowField(field.getName(), field.getType().copy(true)));
    }
    if (withRowKind) {
      columns.add(new RowField("$row_kind", new TinyIntType(false)));
    }
    return columns;
  }
}
