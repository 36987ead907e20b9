package weir.host.table;

import java.io.IOException;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.Driver;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.function.Predicate;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.util.FlinkException;
import org.apache.flink.util.InstantiationUtil;

/**
 * A restored postgres-cdc source would create a missing slot, and skip the changes until then. A
 * new one would read nothing from a missing table.
 */
public final class PostgresSlots {
  private static final String DRIVER_OPTIONS = "debezium.database.";
  private static final String TIMEOUT_SECONDS = "30";

  private PostgresSlots() {}

  /**
   * Refuses to restore a source among these Jar messages without its slot, or to start one without
   * its table.
   */
  public static void check(JsonNode jars, Set<OperatorID> restored, ClassLoader loader)
      throws IOException {
    for (JsonNode jar : jars) {
      JarTable table = JarTable.of(jar.path("table"));
      Map<String, String> options = table.options();
      String source = jar.at("/description/vertices/0/operators/0/key").asText();
      if (!"postgres-cdc".equals(options.get("connector"))) {
        continue;
      }
      if (!restored.contains(new OperatorID(OperatorKeys.id(jar.path("uid").asText(), source)))) {
        requireTable(table, loader);
      } else if (!"snapshot".equalsIgnoreCase(options.get("scan.startup.mode"))
          && !hasSlot(table, loader)) {
        throw new SuppressRestartsException(
            new IOException(
                "Cannot restore table '%s': its replication slot does not exist, so the changes since the snapshot cannot be read. Start without state, and with empty result tables."
                    .formatted(table.name())));
      }
    }
  }

  private static void requireTable(JarTable table, ClassLoader loader) throws IOException {
    Map<String, String> options = table.options();
    // This option replaces the two names.
    if (options.containsKey("debezium.table.include.list")) {
      return;
    }
    String schema = options.get("schema-name");
    String name = options.get("table-name");
    if (!hasTable(table, schema + "." + name, loader)) {
      throw new SuppressRestartsException(
          new IOException(
              "Cannot read table '%s': no table in its database matches 'schema-name' = '%s' and 'table-name' = '%s'. Correct these options, or create the table first."
                  .formatted(
                      table.name(), shown(table, "schema-name"), shown(table, "table-name"))));
    }
  }

  private static String shown(JarTable table, String key) {
    return table.isSecret(key) ? GlobalConfiguration.HIDDEN_CONTENT : table.options().get(key);
  }

  private static boolean hasTable(JarTable table, String patterns, ClassLoader loader)
      throws IOException {
    try (Connection connection = connect(table.options(), loader);
        PreparedStatement query =
            connection.prepareStatement("SELECT schemaname || '.' || tablename FROM pg_tables")) {
      Predicate<String> isIncluded = tableFilter(patterns, loader);
      ResultSet names = query.executeQuery();
      while (names.next()) {
        if (isIncluded.test(names.getString(1))) {
          return true;
        }
      }
      return false;
    } catch (SQLException | FlinkException | ReflectiveOperationException failure) {
      throw new IOException(
          "Cannot look up table '%s' in its database: %s"
              .formatted(table.name(), Failures.explain(table, failure)));
    }
  }

  /** Debezium's own filter, so that case, commas and escapes mean the same as to the source. */
  @SuppressWarnings("unchecked")
  private static Predicate<String> tableFilter(String patterns, ClassLoader loader)
      throws ReflectiveOperationException {
    Class<?> predicates = loader.loadClass("io.debezium.function.Predicates");
    return (Predicate<String>)
        predicates.getMethod("includes", String.class).invoke(null, patterns);
  }

  private static boolean hasSlot(JarTable table, ClassLoader loader) throws IOException {
    Map<String, String> options = table.options();
    try (Connection connection = connect(options, loader);
        PreparedStatement query =
            connection.prepareStatement("SELECT 1 FROM pg_replication_slots WHERE slot_name = ?")) {
      query.setString(1, options.getOrDefault("debezium.slot.name", options.get("slot.name")));
      return query.executeQuery().next();
    } catch (SQLException | FlinkException failure) {
      throw new IOException(
          "Cannot check the replication slot of table '%s': %s"
              .formatted(table.name(), Failures.explain(table, failure)));
    }
  }

  private static Connection connect(Map<String, String> options, ClassLoader loader)
      throws SQLException, FlinkException {
    Properties properties = new Properties();
    properties.put("user", options.get("username"));
    properties.put("password", options.get("password"));
    properties.put("socketTimeout", TIMEOUT_SECONDS);
    options.forEach(
        (key, value) -> {
          if (key.startsWith(DRIVER_OPTIONS)) {
            properties.put(key.substring(DRIVER_OPTIONS.length()), value);
          }
        });
    String url =
        "jdbc:postgresql://%s:%s/%s"
            .formatted(
                options.get("hostname"),
                options.getOrDefault("port", "5432"),
                URLEncoder.encode(options.get("database-name"), StandardCharsets.UTF_8));
    return InstantiationUtil.instantiate("org.postgresql.Driver", Driver.class, loader)
        .connect(url, properties);
  }
}
