package weir.host.tableapi;

import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.table.api.OverWindowRange;
import org.apache.flink.table.expressions.CallExpression;
import org.apache.flink.table.expressions.FieldReferenceExpression;
import org.apache.flink.table.expressions.LocalReferenceExpression;
import org.apache.flink.table.expressions.ResolvedExpression;
import org.apache.flink.table.expressions.TableReferenceExpression;
import org.apache.flink.table.expressions.TypeLiteralExpression;
import org.apache.flink.table.expressions.ValueLiteralExpression;
import org.apache.flink.table.functions.BuiltInFunctionDefinition;
import org.apache.flink.table.functions.BuiltInFunctionDefinitions;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.VarCharType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import weir.host.library.NeedsFlink;

/**
 * Writes expressions in Flink's syntax for each function, except where that is wrong or missing.
 */
final class ExpressionWriter {
  /** Random, so that no string literal contains it. */
  private static final String MARK = UUID.randomUUID() + "#";

  private static final Pattern PLACEHOLDER = Pattern.compile("`" + MARK + "(\\d+)`");

  private final ScriptWriter script;
  private final ScriptFunctions functions;

  ExpressionWriter(ScriptWriter script, ScriptFunctions functions) {
    this.script = script;
    this.functions = functions;
  }

  String write(ResolvedExpression aliased) {
    ResolvedExpression expression = withoutAlias(aliased);
    if (expression instanceof FieldReferenceExpression field) {
      return Sql.name(field.getName());
    } else if (expression instanceof LocalReferenceExpression column) {
      return Sql.name(column.getName());
    } else if (expression instanceof ValueLiteralExpression literal) {
      return Sql.literal(literal);
    } else if (expression instanceof TypeLiteralExpression) {
      return Sql.type(type(expression).copy(true));
    } else if (expression instanceof TableReferenceExpression table) {
      return "SELECT * FROM " + script.relation(table.getQueryOperation());
    } else if (expression instanceof CallExpression call) {
      return call(call);
    } else if (isSql(expression)) {
      return script.originalExpression(expression.asSummaryString(), false);
    }
    throw new NeedsFlink(
        "the expression " + expression.asSummaryString() + " cannot be written as SQL");
  }

  /** A computed column or a watermark. */
  String ofSchema(ResolvedExpression expression) {
    return isSql(expression)
        ? script.originalExpression(expression.asSummaryString(), true)
        : write(expression);
  }

  /** The summary of such an expression is the text that was parsed. */
  private static boolean isSql(ResolvedExpression expression) {
    return expression.getClass().getSimpleName().equals("RexNodeExpression");
  }

  String list(List<ResolvedExpression> expressions) {
    return Sql.list(expressions, this::write);
  }

  private String call(CallExpression call) {
    List<ResolvedExpression> arguments = call.getResolvedChildren();
    return switch (builtIn(call)) {
      case "" -> functions.add(call) + "(" + list(arguments) + ")";
      case "trim" -> trim(arguments);
      case "over" -> over(arguments);
      case "distinct" -> distinct(arguments.get(0));
      case "get" -> field(arguments.get(0), (ValueLiteralExpression) arguments.get(1));
      case "plus" ->
          type(call).is(LogicalTypeFamily.CHARACTER_STRING)
              ? text(arguments.get(0)) + " || " + text(arguments.get(1))
              : standard(call);
      // SQL would derive other field names and element types.
      case "row", "array", "map" -> Sql.cast(standard(call), type(call));
      // Unlike SQL, the Table API sorts NULL as the highest value.
      case "asc" -> standard(call) + " NULLS LAST";
      case "desc" -> standard(call) + " NULLS FIRST";
      case "lowerCase" ->
          standard(
              CallExpression.permanent(
                  BuiltInFunctionDefinitions.LOWER, arguments, call.getOutputDataType()));
      case "upperCase" ->
          standard(
              CallExpression.permanent(
                  BuiltInFunctionDefinitions.UPPER, arguments, call.getOutputDataType()));
      case "currentDate" -> "CURRENT_DATE";
      case "currentTime" -> "CURRENT_TIME";
      case "currentTimestamp" -> "CURRENT_TIMESTAMP";
      default -> standard(call);
    };
  }

  /** Has Flink write the call around placeholders, and replaces these with the arguments. */
  private String standard(CallExpression call) {
    List<ResolvedExpression> arguments = call.getResolvedChildren();
    List<ResolvedExpression> placeholders = new ArrayList<>();
    for (ResolvedExpression argument : arguments) {
      boolean selectsSyntax =
          argument instanceof ValueLiteralExpression
              && type(argument).isAnyOf(LogicalTypeRoot.SYMBOL, LogicalTypeRoot.BOOLEAN);
      placeholders.add(
          selectsSyntax
              ? argument
              : new FieldReferenceExpression(
                  MARK + placeholders.size(), argument.getOutputDataType(), 0, 0));
    }
    String template =
        call.replaceArgs(placeholders, call.getOutputDataType()).asSerializableString();
    functions.useBuiltIn(((BuiltInFunctionDefinition) call.getFunctionDefinition()).getSqlName());
    return PLACEHOLDER
        .matcher(template)
        .replaceAll(match ->
            Matcher.quoteReplacement(operand(arguments.get(Integer.parseInt(match.group(1))))));
  }

  private String operand(ResolvedExpression expression) {
    boolean isBare =
        expression instanceof FieldReferenceExpression
            || expression instanceof LocalReferenceExpression
            || expression instanceof ValueLiteralExpression
            || expression instanceof TypeLiteralExpression
            || expression instanceof TableReferenceExpression;
    return isBare ? write(expression) : "(" + write(expression) + ")";
  }

  private String text(ResolvedExpression value) {
    return Sql.cast(write(value), VarCharType.STRING_TYPE);
  }

  private String trim(List<ResolvedExpression> arguments) {
    boolean leading = Boolean.parseBoolean(write(arguments.get(0)));
    boolean trailing = Boolean.parseBoolean(write(arguments.get(1)));
    String side = leading == trailing ? "BOTH" : leading ? "LEADING" : "TRAILING";
    return "TRIM(%s %s FROM %s)"
        .formatted(side, operand(arguments.get(2)), operand(arguments.get(3)));
  }

  private String distinct(ResolvedExpression aggregate) {
    return write(aggregate).replaceFirst("\\(", "(DISTINCT ");
  }

  private String field(ResolvedExpression row, ValueLiteralExpression key) {
    String name =
        key.getValueAs(String.class)
            .orElseGet(() ->
                LogicalTypeChecks.getFieldNames(type(row))
                    .get(key.getValueAs(Integer.class).orElseThrow()));
    return operand(row) + "." + Sql.name(name);
  }

  /** The arguments are the aggregate, the order, the two bounds and the partition keys. */
  private String over(List<ResolvedExpression> arguments) {
    List<ResolvedExpression> keys = arguments.subList(4, arguments.size());
    return "%s OVER (%sORDER BY %s%s)"
        .formatted(
            write(arguments.get(0)),
            keys.isEmpty() ? "" : "PARTITION BY " + list(keys) + " ",
            write(arguments.get(1)),
            frame(arguments.get(2), arguments.get(3)));
  }

  private String frame(ResolvedExpression start, ResolvedExpression end) {
    if (type(start).is(LogicalTypeRoot.NULL)) {
      return "";
    }
    boolean countsRows = type(start).is(LogicalTypeRoot.BIGINT) || symbol(start).endsWith("_ROW");
    return " %s BETWEEN %s AND %s"
        .formatted(
            countsRows ? "ROWS" : "RANGE", bound(start, " PRECEDING"), bound(end, " FOLLOWING"));
  }

  private String bound(ResolvedExpression bound, String direction) {
    return switch (symbol(bound)) {
      case "CURRENT_ROW", "CURRENT_RANGE" -> "CURRENT ROW";
      case "UNBOUNDED_ROW", "UNBOUNDED_RANGE" -> "UNBOUNDED" + direction;
      default ->
          (type(bound).is(LogicalTypeRoot.BIGINT) ? bound.asSummaryString() : write(bound))
              + direction;
    };
  }

  private static String symbol(ResolvedExpression bound) {
    return ((ValueLiteralExpression) bound)
        .getValueAs(OverWindowRange.class)
        .map(OverWindowRange::name)
        .orElse("");
  }

  /**
   * The Table API's name of the built-in function that the expression calls, or an empty string.
   */
  static String builtIn(ResolvedExpression expression) {
    return expression instanceof CallExpression call
            && call.getFunctionDefinition() instanceof BuiltInFunctionDefinition function
        ? function.getName()
        : "";
  }

  static ResolvedExpression withoutAlias(ResolvedExpression expression) {
    return builtIn(expression).equals("as")
        ? withoutAlias(expression.getResolvedChildren().get(0))
        : expression;
  }

  static LogicalType type(ResolvedExpression expression) {
    return expression.getOutputDataType().getLogicalType();
  }
}
