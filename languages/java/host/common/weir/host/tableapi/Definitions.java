package weir.host.tableapi;

import java.lang.reflect.Field;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.catalog.CatalogBaseTable;
import org.apache.flink.table.catalog.CatalogFunction;
import org.apache.flink.table.catalog.CatalogManager;
import org.apache.flink.table.catalog.FunctionCatalog;
import org.apache.flink.table.catalog.GenericInMemoryCatalog;
import org.apache.flink.table.catalog.ObjectIdentifier;
import org.apache.flink.table.catalog.ObjectPath;
import weir.host.library.NeedsFlink;

/**
 * What a piece of SQL may depend on at one moment: the definitions whose names occur in it, and the
 * settings that Flink applies while parsing. They are read from Flink's fields, because its methods
 * would call external catalogs and instantiate functions.
 */
record Definitions(
    Map<ObjectIdentifier, CatalogBaseTable> relations,
    Map<String, CatalogFunction> functions,
    Map<String, String> settings) {
  static final String CATALOG = "default_catalog";

  private static final List<String> PARSER_SETTINGS =
      List.of(
          "table.sql-dialect",
          "table.local-time-zone",
          "table.column-expansion-strategy",
          "table.legacy-nested-row-nullability",
          "table.exec.legacy-cast-behaviour");

  static Definitions namedIn(String sql, TableEnvironmentImpl tables) {
    CatalogManager catalogs = tables.getCatalogManager();
    Map<ObjectIdentifier, CatalogBaseTable> relations = permanent(catalogs, "tables");
    relations.putAll(field(CatalogManager.class, catalogs, "temporaryTables"));
    relations.keySet().removeIf(name -> !occurs(name.getObjectName(), "(?!\\w)", sql));

    Map<String, CatalogFunction> functions = visibleFunctions(tables);
    String lowerCase = sql.toLowerCase(Locale.ROOT);
    functions.keySet().removeIf(name -> !occurs(name, "`?\\s*[(/-]", lowerCase));

    Map<String, String> settings = new TreeMap<>();
    for (String key : PARSER_SETTINGS) {
      settings.put(
          key, tables.getConfig().get(ConfigOptions.key(key).stringType().defaultValue("")));
    }
    settings.put("USE CATALOG", catalogs.getCurrentCatalog());
    settings.put("USE", catalogs.getCurrentDatabase());
    settings.put("USE MODULES", String.join(",", tables.listModules()));
    return new Definitions(relations, functions, settings);
  }

  /** Throws unless the SQL still means the same. A relation that is new cannot have been meant. */
  void requireSame(Definitions now) {
    relations.forEach(
        (name, relation) -> require(relation == now.relations.get(name), name.getObjectName()));
    Stream.concat(functions.keySet().stream(), now.functions.keySet().stream())
        .forEach(name -> require(functions.get(name) == now.functions.get(name), name));
    settings.forEach((key, value) -> require(Objects.equals(value, now.settings.get(key)), key));
  }

  private static void require(boolean isSame, String name) {
    if (!isSame) {
      throw changed(name);
    }
  }

  static NeedsFlink changed(String name) {
    return new NeedsFlink("'" + name + "' has changed since a query that depends on it was built");
  }

  static FunctionCatalog functionCatalog(TableEnvironmentImpl tables) {
    return field(TableEnvironmentImpl.class, tables, "functionCatalog");
  }

  private static Map<String, CatalogFunction> visibleFunctions(TableEnvironmentImpl tables) {
    FunctionCatalog catalog = functionCatalog(tables);
    Map<ObjectIdentifier, CatalogFunction> all = permanent(tables.getCatalogManager(), "functions");
    all.putAll(field(FunctionCatalog.class, catalog, "tempCatalogFunctions"));
    Map<String, CatalogFunction> visible = new TreeMap<>();
    all.forEach((name, function) -> {
      if (name.getCatalogName().equals(tables.getCurrentCatalog())
          && name.getDatabaseName().equals(tables.getCurrentDatabase())) {
        visible.put(name.getObjectName(), function);
      }
    });
    visible.putAll(field(FunctionCatalog.class, catalog, "tempSystemFunctions"));
    return visible;
  }

  private static <T> Map<ObjectIdentifier, T> permanent(CatalogManager catalogs, String kind) {
    Map<ObjectIdentifier, T> found =
        new TreeMap<>(Comparator.comparing(ObjectIdentifier::asSerializableString));
    String name = catalogs.getBuiltInCatalogName();
    if (catalogs.getCatalog(name).orElse(null) instanceof GenericInMemoryCatalog catalog) {
      Map<ObjectPath, T> stored = field(GenericInMemoryCatalog.class, catalog, kind);
      stored.forEach((path, value) ->
          found.put(
              ObjectIdentifier.of(name, path.getDatabaseName(), path.getObjectName()), value));
    }
    return found;
  }

  private static boolean occurs(String name, String followedBy, String sql) {
    String written = name.replace("`", "``");
    return sql.contains(written)
        && Pattern.compile("(?<!\\w)" + Pattern.quote(written) + followedBy).matcher(sql).find();
  }

  @SuppressWarnings("unchecked") // The runtime library pins Flink's classes.
  static <T> T field(Class<?> owner, Object object, String name) {
    try {
      Field field = owner.getDeclaredField(name);
      field.setAccessible(true);
      return (T) field.get(object);
    } catch (ReflectiveOperationException cause) {
      throw new IllegalStateException(cause);
    }
  }
}
