package weir.host.tableapi;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.flink.table.api.TableConfig;
import org.apache.flink.table.api.config.TableConfigOptions;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.catalog.CatalogBaseTable;
import org.apache.flink.table.catalog.CatalogFunction;
import org.apache.flink.table.catalog.CatalogView;
import org.apache.flink.table.catalog.ContextResolvedTable;
import org.apache.flink.table.catalog.DefaultCatalogTable;
import org.apache.flink.table.catalog.GenericInMemoryCatalog;
import org.apache.flink.table.catalog.ObjectIdentifier;
import org.apache.flink.table.catalog.QueryOperationCatalogView;
import org.apache.flink.table.operations.CollectModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.QueryOperation;
import org.apache.flink.table.operations.SinkModifyOperation;
import org.apache.flink.table.operations.SortQueryOperation;
import org.apache.flink.table.operations.SourceQueryOperation;
import weir.host.bridge.Messages.ColumnTypes;
import weir.host.bridge.Messages.TableJob;
import weir.host.bridge.Messages.TableStatement;
import weir.host.library.NeedsFlink;

/** Writes the operations of one job as statements, after the definitions that they need. */
final class ScriptWriter {
  private final TableEnvironmentImpl tables;
  private final List<TableStatement> definitions = new ArrayList<>();
  private final List<TableStatement> statements = new ArrayList<>();
  private final ScriptFunctions functions;
  private final ExpressionWriter expressions;
  private final QueryWriter queries;

  private final Set<String> databases = new HashSet<>();
  private final Map<ObjectIdentifier, String> anonymous = new HashMap<>();
  private final Map<QueryOperation, String> steps = new IdentityHashMap<>();

  /** What each name stands for: a table's DDL, or a view's SQL or operation. */
  private final Map<String, Object> meanings = new HashMap<>();

  ScriptWriter(TableEnvironmentImpl tables) {
    this.tables = tables;
    functions = new ScriptFunctions(tables);
    expressions = new ExpressionWriter(this, functions);
    queries = new QueryWriter(this, expressions);
  }

  TableJob write(List<? extends Operation> operations) {
    if (!List.of(tables.listModules()).equals(List.of("core"))) {
      throw new NeedsFlink("it loads a module");
    }
    database(tables.getCurrentCatalog(), tables.getCurrentDatabase());
    add(definitions, "USE " + Sql.name(tables.getCurrentDatabase()));
    // The INSERTs of EXECUTE STATEMENT SET share their text.
    Map<SqlText, TableStatement> written = new IdentityHashMap<>();
    for (Operation operation : operations) {
      if (operation instanceof CollectModifyOperation) {
        throw new NeedsFlink("it returns rows to the program, as with collect() or print()");
      }
      QueryOperation query = SqlText.queries(operation).findFirst().orElseThrow();
      Optional<SqlText> whole = SqlText.of(query).filter(text -> !text.isQuery());
      TableStatement statement =
          whole.isPresent()
              ? written.computeIfAbsent(whole.get(), text -> add(statements, original(text)))
              : add(statements, statement(operation, query));
      expect(statement, query);
    }
    return functions
        .addTo(new TableJob())
        .settings(settings())
        .definitions(definitions)
        .statements(statements);
  }

  private Map<String, String> settings() {
    TableConfig config = tables.getConfig();
    Map<String, String> settings = new HashMap<>(config.getRootConfiguration().toMap());
    settings.putAll(config.getConfiguration().toMap());
    // Flink's default is the zone of the JVM, and Weir's is UTC.
    settings.put(TableConfigOptions.LOCAL_TIME_ZONE.key(), config.getLocalTimeZone().getId());
    return settings;
  }

  private String statement(Operation operation, QueryOperation query) {
    if (operation == query) {
      return queries.write(query);
    }
    if (!(operation instanceof SinkModifyOperation sink)
        || !sink.getStaticPartitions().isEmpty()
        || !sink.getDynamicOptions().isEmpty()) {
      throw QueryWriter.unsupported(operation);
    }
    return "INSERT %s %s %s%s"
        .formatted(
            sink.isOverwrite() ? "OVERWRITE" : "INTO",
            define(sink.getContextResolvedTable()),
            queries.write(query),
            TableLine.onConflict(sink));
  }

  /** Defines what the text refers to, and returns it. */
  String original(SqlText text) {
    text.definitions().requireSame(Definitions.namedIn(text.sql(), tables));
    text.definitions().functions().keySet().forEach(functions::addNamed);
    text.definitions().relations().keySet().forEach(this::defineCurrent);
    return text.sql();
  }

  /** Defines the functions that a SQL expression calls, and returns it. */
  String originalExpression(String sql, boolean isInSchema) {
    Map<String, CatalogFunction> called = Definitions.namedIn(sql, tables).functions();
    // Flink resolves a schema at each use, but callSql() at an unknown time.
    if (!isInSchema && !called.isEmpty()) {
      throw new NeedsFlink("callSql() calls a user-defined function; use call()");
    }
    called.keySet().forEach(functions::addNamed);
    return sql.contains("--") ? sql + "\n" : sql;
  }

  /** The name of a table or view with the rows of the query. */
  String relation(QueryOperation query) {
    if (query instanceof SourceQueryOperation source) {
      ContextResolvedTable table = source.getContextResolvedTable();
      String name = define(table);
      // Flink looks the name up again when it translates the query.
      return table.isAnonymous() ? name : defineCurrent(table.getIdentifier());
    }
    if (!steps.containsKey(query)) {
      String name = Sql.name("step$" + (steps.size() + 1));
      steps.put(query, name);
      view(name, query);
    }
    return steps.get(query);
  }

  private String defineCurrent(ObjectIdentifier name) {
    return define(
        tables
            .getCatalogManager()
            .getTable(name)
            .orElseThrow(() -> Definitions.changed(name.getObjectName())));
  }

  private String define(ContextResolvedTable table) {
    ObjectIdentifier identifier = table.getIdentifier();
    CatalogBaseTable origin = table.getTable();
    if (origin instanceof QueryOperationCatalogView view && !view.supportsShowCreateView()) {
      if (isNew(table, view.getQueryOperation())) {
        view(name(table), view.getQueryOperation());
      }
    } else if (origin instanceof CatalogView view) {
      if (isNew(table, view.getExpandedQuery())) {
        SqlText text =
            SqlText.ofView(tables, identifier, view.getExpandedQuery())
                .orElseThrow(() ->
                    new NeedsFlink(
                        "view '"
                            + identifier.getObjectName()
                            + "' was altered, or created before 'table.exec.planner' was set"));
        add(definitions, original(text));
      }
    } else if (origin instanceof DefaultCatalogTable || table.isPermanent()) {
      String ddl = TableDdl.of(table.getResolvedTable(), expressions);
      if (isNew(table, ddl)) {
        add(definitions, "CREATE TABLE " + name(table) + " " + ddl);
      }
    } else {
      throw new NeedsFlink("it uses a table that is backed by a DataStream or another Java object");
    }
    return name(table);
  }

  private boolean isNew(ContextResolvedTable table, Object meaning) {
    Object earlier = meanings.putIfAbsent(name(table), meaning);
    if (earlier != null && !earlier.equals(meaning)) {
      throw Definitions.changed(table.getIdentifier().getObjectName());
    }
    return earlier == null;
  }

  private String name(ContextResolvedTable table) {
    ObjectIdentifier identifier = table.getIdentifier();
    if (table.isAnonymous()) {
      // Flink's numbers also count the tables that the job does not use.
      anonymous.putIfAbsent(identifier, Sql.name("anonymous$" + (anonymous.size() + 1)));
      return anonymous.get(identifier);
    }
    database(identifier.getCatalogName(), identifier.getDatabaseName());
    return identifier.asSerializableString();
  }

  private void database(String catalog, String database) {
    if (!Definitions.CATALOG.equals(catalog)
        || !(tables.getCatalog(catalog).orElse(null) instanceof GenericInMemoryCatalog)) {
      throw new NeedsFlink("it uses the catalog '" + catalog + "'");
    }
    if (databases.add(database)) {
      add(definitions, "CREATE DATABASE IF NOT EXISTS " + Sql.name(database));
    }
  }

  private void view(String name, QueryOperation query) {
    // SQL ignores the order of a view.
    if (query instanceof SortQueryOperation sort && sort.getFetch() < 0 && sort.getOffset() < 0) {
      throw new NeedsFlink("another operation follows orderBy() without fetch()");
    }
    String columns = Sql.names(query.getResolvedSchema().getColumnNames());
    expect(
        add(definitions, "CREATE VIEW " + name + " (" + columns + ") AS " + queries.write(query)),
        query);
  }

  private static TableStatement add(List<TableStatement> list, String sql) {
    TableStatement statement = new TableStatement().sql(sql);
    list.add(statement);
    return statement;
  }

  private static void expect(TableStatement statement, QueryOperation query) {
    ColumnTypes types = new ColumnTypes();
    query
        .getResolvedSchema()
        .getColumnDataTypes()
        .forEach(type -> types.addToTypes(Sql.type(type.getLogicalType())));
    statement.addToResults(types);
  }
}
