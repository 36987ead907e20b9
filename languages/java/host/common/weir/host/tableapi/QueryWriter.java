package weir.host.tableapi;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import org.apache.flink.table.expressions.ResolvedExpression;
import org.apache.flink.table.expressions.ValueLiteralExpression;
import org.apache.flink.table.operations.AggregateQueryOperation;
import org.apache.flink.table.operations.DistinctQueryOperation;
import org.apache.flink.table.operations.FilterQueryOperation;
import org.apache.flink.table.operations.JoinQueryOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.ProjectQueryOperation;
import org.apache.flink.table.operations.QueryOperation;
import org.apache.flink.table.operations.SetQueryOperation;
import org.apache.flink.table.operations.SortQueryOperation;
import org.apache.flink.table.operations.SourceQueryOperation;
import org.apache.flink.table.operations.ValuesQueryOperation;
import org.apache.flink.table.operations.WindowAggregateQueryOperation;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import weir.host.library.NeedsFlink;

/**
 * Writes one operation as a query on the views of its inputs. {@code asSerializableString()} would
 * not keep the SQL text of inputs, and changes the meaning of global aggregates, windows and sorts.
 */
final class QueryWriter {
  private final ScriptWriter script;
  private final ExpressionWriter expressions;

  QueryWriter(ScriptWriter script, ExpressionWriter expressions) {
    this.script = script;
    this.expressions = expressions;
  }

  String write(QueryOperation query) {
    Optional<SqlText> text = SqlText.of(query);
    if (text.isPresent()) {
      return script.original(text.get());
    } else if (query instanceof SourceQueryOperation) {
      return all(query);
    } else if (query instanceof ProjectQueryOperation project) {
      return select(query, each(project.getProjectList()));
    } else if (query instanceof FilterQueryOperation filter) {
      return all(input(query)) + " WHERE " + expressions.write(filter.getCondition());
    } else if (query instanceof DistinctQueryOperation) {
      return "SELECT DISTINCT " + columns(query) + " FROM " + script.relation(input(query));
    } else if (query instanceof AggregateQueryOperation aggregate) {
      return aggregate(aggregate);
    } else if (query instanceof WindowAggregateQueryOperation window) {
      return window(window);
    } else if (query instanceof JoinQueryOperation join) {
      return join(join);
    } else if (query instanceof SetQueryOperation set) {
      String operator =
          set.getType().name().replace("MINUS", "EXCEPT") + (set.isAll() ? " ALL " : " ");
      return all(input(set)) + " " + operator + all(set.getChildren().get(1));
    } else if (query instanceof SortQueryOperation sort) {
      return all(input(sort))
          + (sort.getOrder().isEmpty() ? "" : " ORDER BY " + expressions.list(sort.getOrder()))
          + (sort.getOffset() > 0 ? " OFFSET " + sort.getOffset() + " ROWS" : "")
          + (sort.getFetch() >= 0 ? " FETCH NEXT " + sort.getFetch() + " ROWS ONLY" : "");
    } else if (query instanceof ValuesQueryOperation values && !values.getValues().isEmpty()) {
      String rows = Sql.list(values.getValues(), row -> "(" + expressions.list(row) + ")");
      return "SELECT * FROM (VALUES " + rows + ") AS v (" + columns(query) + ")";
    }
    throw unsupported(query);
  }

  static NeedsFlink unsupported(Operation operation) {
    String kind = operation.getClass().getSimpleName();
    return new NeedsFlink(
        switch (kind) {
          case "ExternalQueryOperation", "DataStreamQueryOperation" -> "it reads a DataStream";
          case "PlannerQueryOperation" ->
              "a query was parsed before 'table.exec.planner' was set, or outside the table"
                  + " environment";
          default -> "its " + kind + " cannot be written as SQL";
        });
  }

  private String aggregate(AggregateQueryOperation aggregate) {
    List<String> keys = each(aggregate.getGroupingExpressions());
    List<String> items = new ArrayList<>(keys);
    items.addAll(each(aggregate.getAggregateExpressions()));
    return select(aggregate, items)
        + (keys.isEmpty() ? "" : " GROUP BY " + String.join(", ", keys));
  }

  /** The Table API has group windows, which differ from window functions on updating input. */
  private String window(WindowAggregateQueryOperation aggregate) {
    var window = aggregate.getGroupWindow();
    List<ValueLiteralExpression> lengths =
        switch (window.getType()) {
          case TUMBLE -> List.of(window.getSize().orElseThrow());
          case SLIDE -> List.of(window.getSlide().orElseThrow(), window.getSize().orElseThrow());
          case SESSION -> List.of(window.getGap().orElseThrow());
        };
    if (!ExpressionWriter.type(lengths.get(0)).is(LogicalTypeRoot.INTERVAL_DAY_TIME)) {
      throw new NeedsFlink("it has a window over a number of rows");
    }
    String function = window.getType().name().replace("SLIDE", "HOP");
    String arguments =
        "("
            + expressions.write(window.getTimeAttribute())
            + ", "
            + Sql.list(lengths, Sql::literal)
            + ")";
    List<String> keys = each(aggregate.getGroupingExpressions());
    List<String> items = new ArrayList<>(keys);
    items.addAll(each(aggregate.getAggregateExpressions()));
    for (ResolvedExpression property : aggregate.getWindowPropertiesExpressions()) {
      items.add(
          function
              + "_"
              + ExpressionWriter.builtIn(ExpressionWriter.withoutAlias(property))
                  .toUpperCase(Locale.ROOT)
              + arguments);
    }
    keys.add(function + arguments);
    return select(aggregate, items) + " GROUP BY " + String.join(", ", keys);
  }

  /** The Table API requires the sides to have different column names. */
  private String join(JoinQueryOperation join) {
    String left = script.relation(input(join));
    QueryOperation other = join.getChildren().get(1);
    String right =
        join.isCorrelated()
            ? "LATERAL TABLE("
                + expressions.write(TableLine.lateralCall(other))
                + ") AS `right$` ("
                + columns(other)
                + ")"
            : script.relation(other);
    return "SELECT %s FROM %s %s JOIN %s ON %s"
        .formatted(
            columns(join),
            left,
            join.getJoinType().name().replace('_', ' '),
            right,
            expressions.write(join.getCondition()));
  }

  private String select(QueryOperation query, List<String> items) {
    List<String> named = new ArrayList<>();
    for (String column : query.getResolvedSchema().getColumnNames()) {
      named.add(items.get(named.size()) + " AS " + Sql.name(column));
    }
    return "SELECT " + String.join(", ", named) + " FROM " + script.relation(input(query));
  }

  private String all(QueryOperation query) {
    return "SELECT " + columns(query) + " FROM " + script.relation(query);
  }

  private List<String> each(List<ResolvedExpression> list) {
    return new ArrayList<>(list.stream().map(expressions::write).toList());
  }

  private static QueryOperation input(QueryOperation query) {
    return query.getChildren().get(0);
  }

  private static String columns(QueryOperation query) {
    return Sql.names(query.getResolvedSchema().getColumnNames());
  }
}
