package weir.host.cdc;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;

/** Checks a MySQL or MariaDB server and the captured tables. */
final class MysqlCatalog extends Catalog {
  private static final String CONNECTION = "io.debezium.connector.mysql.MySqlConnection";
  private static final Map<String, String> REQUIRED =
      Map.of(
          "binlog_format", "ROW",
          "binlog_row_image", "FULL",
          "binlog_row_value_options", "",
          "binlog_transaction_compression", "OFF");

  MysqlCatalog(CdcSource source) throws ReflectiveOperationException {
    super(source);
    ClassLoader loader = source.loader();
    Object options = source.option("getJdbcProperties").orElseGet(Properties::new);
    Object config =
        Reflection.create(
            loader, CONNECTION + "$MySqlConnectionConfiguration", source.configuration(), options);
    use((Connection) Reflection.call(Reflection.create(loader, CONNECTION, config), "connection"));
  }

  private List<List<String>> capturedTables() throws SQLException {
    return rows(
            "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type <>"
                + " 'VIEW'")
        .stream()
        .filter(table -> filter.includes(table.get(0), table.get(1)))
        .toList();
  }

  @Override
  Inventory inventory() throws SQLException {
    return new Inventory(
        capturedTables().stream()
            .map(table -> new Inventory.Captured("", table.get(0), table.get(1), false, Map.of()))
            .toList(),
        "");
  }

  @Override
  List<String> check(Phase phase) throws SQLException {
    List<List<String>> tables = capturedTables();
    if (tables.isEmpty() && (settings.isTable() || phase == Phase.DEPLOYMENT)) {
      throw noTable("'database-name' and 'table-name'");
    }
    if (source.readsChanges()) {
      checkVariables();
    }
    List<String> warnings = new ArrayList<>();
    if (phase != Phase.RUNNING) {
      checkPrivileges();
    }
    for (List<String> table : tables) {
      if (phase != Phase.RUNNING) {
        warnings.addAll(checkTable(table.get(0), table.get(1)));
      }
      if (source.readsChanges() && !settings.isOn(SourceSettings.IGNORE_CASCADES)) {
        warnings.addAll(checkCascades(table.get(0), table.get(1)));
      }
    }
    return warnings;
  }

  private void checkVariables() throws SQLException {
    Map<String, String> variables = new HashMap<>();
    rows("SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 'binlog%' OR Variable_name = 'log_bin'")
        .forEach(row -> variables.put(row.get(0), row.get(1)));
    if (!"ON".equals(variables.get("log_bin"))) {
      throw new CdcException(
          "the server has no binary log. Start it with --log-bin. On Amazon RDS, turn automated"
              + " backups on.");
    }
    REQUIRED.forEach((variable, value) -> {
      if (!variables.getOrDefault(variable, value).equalsIgnoreCase(value)) {
        throw new CdcException(
            "%s is %s, so the changes cannot be read. Run `SET PERSIST %s = '%s'`.",
            variable, variables.get(variable), variable, value);
      }
    });
  }

  /** The grants of the current user include those of its active roles. */
  private void checkPrivileges() throws SQLException {
    List<String> global =
        values("SHOW GRANTS").stream()
            .map(grant -> grant.toUpperCase(Locale.ROOT))
            .filter(grant -> grant.contains(" ON *.* "))
            .toList();
    // MariaDB has other names.
    for (String privilege :
        List.of("REPLICATION (SLAVE|REPLICA)", "REPLICATION CLIENT|BINLOG MONITOR|SUPER")) {
      if (global.stream()
          .noneMatch(grant -> grant.matches("(?s).*(ALL PRIVILEGES|" + privilege + ").*"))) {
        String user = values("SELECT CURRENT_USER()").get(0);
        int at = user.lastIndexOf('@');
        throw new CdcException(
            "the user may not read changes. Run `GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.*"
                + " TO '%s'@'%s'`.",
            user.substring(0, at), user.substring(at + 1));
      }
    }
  }

  private List<String> checkTable(String database, String table) throws SQLException {
    String name = database + "." + table;
    List<List<String>> columns =
        rows(
            "SELECT column_name, data_type FROM information_schema.columns"
                + " WHERE table_schema = ? AND table_name = ? ORDER BY ordinal_position",
            database,
            table);
    settings.requireColumns(name, columns.stream().map(column -> column.get(0)).toList());
    List<String> warnings = new ArrayList<>();
    if (source.hasFlag("useLegacyJsonFormat")) {
      columns.stream()
          .filter(column ->
              column.get(1).equalsIgnoreCase("json") && settings.columns().contains(column.get(0)))
          .map(column ->
              "the snapshot and the changes spell the JSON of column '%s' differently; set 'use.legacy.json.format' = 'false'"
                  .formatted(column.get(0)))
          .forEach(warnings::add);
    }
    return warnings;
  }

  /** A program that decodes the changes itself gets only a warning. */
  private List<String> checkCascades(String database, String table) throws SQLException {
    List<String> problems =
        rows(
                """
                SELECT constraint_name, r.delete_rule, k.column_name
                FROM information_schema.referential_constraints r
                JOIN information_schema.key_column_usage k
                  USING (constraint_schema, constraint_name, table_name)
                WHERE constraint_schema = ? AND table_name = ? AND
                  (delete_rule IN ('CASCADE', 'SET NULL') OR update_rule IN ('CASCADE', 'SET NULL'))
                """,
                database,
                table)
            .stream()
            .filter(key ->
                key.get(1).equals("CASCADE")
                    || !settings.isTable()
                    || settings.columns().contains(key.get(2)))
            .map(key ->
                "the binary log lacks the changes that foreign key '%s' cascades to %s.%s"
                    .formatted(key.get(0), database, table))
            .distinct()
            .toList();
    if (!problems.isEmpty() && settings.isTable()) {
      throw new CdcException(
          "%s. Make the key RESTRICT, or set 'debezium.%s' = 'true' if it never cascades.",
          problems.get(0), SourceSettings.IGNORE_CASCADES);
    }
    return problems;
  }
}
