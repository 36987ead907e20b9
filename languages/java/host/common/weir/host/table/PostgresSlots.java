package weir.host.table;

import java.io.IOException;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.Driver;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.util.FlinkException;
import org.apache.flink.util.InstantiationUtil;

/** A restored postgres-cdc source would create a missing slot, and skip the changes until then. */
public final class PostgresSlots {
  private static final String DRIVER_OPTIONS = "debezium.database.";
  private static final String TIMEOUT_SECONDS = "30";

  private PostgresSlots() {}

  /** Refuses to restore a source among these Jar messages without its slot. */
  public static void check(JsonNode jars, Set<OperatorID> restored, ClassLoader loader)
      throws IOException {
    for (JsonNode jar : jars) {
      JarTable table = JarTable.of(jar.path("table"));
      Map<String, String> options = table.options();
      String source = jar.at("/description/vertices/0/operators/0/key").asText();
      if ("postgres-cdc".equals(options.get("connector"))
          && !"snapshot".equalsIgnoreCase(options.get("scan.startup.mode"))
          && restored.contains(new OperatorID(OperatorKeys.id(jar.path("uid").asText(), source)))
          && !hasSlot(table, loader)) {
        throw new SuppressRestartsException(
            new IOException(
                "Cannot restore table '%s': its replication slot does not exist, so the changes since the snapshot cannot be read. Start without state, and with empty result tables."
                    .formatted(table.name())));
      }
    }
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
