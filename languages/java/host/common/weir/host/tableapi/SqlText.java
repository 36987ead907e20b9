package weir.host.tableapi;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.WeakHashMap;
import java.util.stream.Stream;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.catalog.ObjectIdentifier;
import org.apache.flink.table.operations.ExplainOperation;
import org.apache.flink.table.operations.ModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.QueryOperation;
import org.apache.flink.table.operations.StatementSetOperation;
import org.apache.flink.table.operations.ddl.CreateViewOperation;

/** A statement as the program has written it. {@code isQuery} tells a bare query from the rest. */
record SqlText(String sql, boolean isQuery, Definitions definitions) {
  private static final Map<QueryOperation, SqlText> QUERIES = new WeakHashMap<>();
  private static final Map<TableEnvironmentImpl, Map<ViewKey, SqlText>> VIEWS = new WeakHashMap<>();

  /** Catalogs copy views, so they have no identity. */
  private record ViewKey(ObjectIdentifier name, String expandedQuery) {}

  static synchronized void remember(Operation operation, String sql, TableEnvironmentImpl tables) {
    SqlText text =
        new SqlText(sql, operation instanceof QueryOperation, Definitions.namedIn(sql, tables));
    if (operation instanceof CreateViewOperation view) {
      ViewKey key = new ViewKey(view.getViewIdentifier(), view.getCatalogView().getExpandedQuery());
      VIEWS.computeIfAbsent(tables, environment -> new HashMap<>()).put(key, text);
    }
    queries(operation).forEach(query -> QUERIES.put(query, text));
  }

  /** The statement that contains the query. */
  static synchronized Optional<SqlText> of(QueryOperation query) {
    return Optional.ofNullable(QUERIES.get(query));
  }

  static synchronized Optional<SqlText> ofView(
      TableEnvironmentImpl tables, ObjectIdentifier name, String expandedQuery) {
    return Optional.ofNullable(
        VIEWS.getOrDefault(tables, Map.of()).get(new ViewKey(name, expandedQuery)));
  }

  static Stream<QueryOperation> queries(Operation operation) {
    if (operation instanceof ExplainOperation explain) {
      return queries(explain.getChild());
    } else if (operation instanceof StatementSetOperation set) {
      return set.getOperations().stream().flatMap(SqlText::queries);
    } else if (operation instanceof ModifyOperation modify) {
      return Stream.ofNullable(modify.getChild());
    }
    return operation instanceof QueryOperation query ? Stream.of(query) : Stream.empty();
  }
}
