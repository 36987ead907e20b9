package weir.host.cdc;

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.sql.Driver;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Properties;
import java.util.Set;

/** Checks a PostgreSQL server and the captured tables. */
final class PostgresCatalog extends Catalog {
  private static final String DRIVER_OPTIONS = "database.";
  private static final int DROP_ATTEMPTS = 20;
  private static final String UNDEFINED_FILE = "58P01";
  private static final String OBJECT_IN_USE = "55006";

  /** {@code name} is quoted. {@code identity} is {@code relreplident}. */
  record Table(
      String oid,
      String schema,
      String table,
      String name,
      boolean isPartitioned,
      String identity) {}

  private static final String TABLES =
      """
      SELECT c.oid, n.nspname, c.relname, format('%I.%I', n.nspname, c.relname), c.relkind, c.relreplident
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
      WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't'
        AND n.nspname NOT IN ('pg_catalog', 'information_schema')
      """;

  PostgresCatalog(CdcSource source) throws ReflectiveOperationException, SQLException {
    super(source);
    Properties properties = new Properties();
    properties.put("loginTimeout", Integer.toString(TIMEOUT_SECONDS));
    properties.put("socketTimeout", Integer.toString(3 * TIMEOUT_SECONDS));
    for (String key : source.properties().stringPropertyNames()) {
      if (key.startsWith(DRIVER_OPTIONS)) {
        properties.put(key.substring(DRIVER_OPTIONS.length()), source.properties().get(key));
      }
    }
    String url =
        "jdbc:postgresql://%s:%s/%s"
            .formatted(
                properties.remove("hostname"),
                properties.remove("port"),
                URLEncoder.encode((String) properties.remove("dbname"), StandardCharsets.UTF_8));
    use(
        ((Driver) Reflection.create(source.loader(), "org.postgresql.Driver"))
            .connect(url, properties));
  }

  @Override
  List<String> check(Phase phase) throws SQLException {
    List<Table> tables = capturedTables();
    if (tables.isEmpty() && (settings.isTable() || phase == Phase.DEPLOYMENT)) {
      throw noTable("'schema-name' and 'table-name'");
    }
    if (phase != Phase.RUNNING) {
      checkServer();
      for (Table table : tables) {
        checkColumns(table, phase);
      }
    }
    if (!source.readsChanges()) {
      return List.of();
    }
    // Without incremental snapshots, a checkpoint can precede the slot. The reader checks it.
    boolean needsSlot = source.isIncremental() || settings.get(SourceSettings.NATIVE).isEmpty();
    if (phase == Phase.RESTORE && needsSlot && retainedBytes().isEmpty()) {
      throw new CdcException(
          "its replication slot does not exist, so the changes since the snapshot cannot be read."
              + " Start without state, and with empty result tables.");
    }
    if (phase != Phase.RUNNING) {
      checkPlugin();
    }
    if (isNew(phase)) {
      checkSlot();
    }
    for (Table table : tables) {
      checkIdentity(table, phase);
    }
    return new Publication(this).check(tables, phase);
  }

  @Override
  Inventory inventory() throws SQLException {
    // Taken first, so that a row of an older transaction is in the file that is listed.
    String transaction =
        values("SELECT txid_snapshot_xmin(txid_current_snapshot()) % 4294967296").get(0);
    List<Inventory.Captured> captured = new ArrayList<>();
    for (Table table : capturedTables()) {
      captured.add(
          new Inventory.Captured(
              table.oid(),
              table.schema(),
              table.table(),
              table.isPartitioned(),
              table.isPartitioned() ? Partitions.list(this, table.oid()) : Map.of()));
    }
    return new Inventory(captured, transaction);
  }

  @Override
  Inventory reconstruct(Inventory found) throws SQLException {
    // The slot has delivered all transactions before this one.
    List<String> since =
        values(
            "SELECT catalog_xmin FROM pg_replication_slots"
                + " WHERE slot_name = ? AND catalog_xmin IS NOT NULL",
            source.replicationSlot().orElse(""));
    if (since.isEmpty()) {
      return Inventory.EMPTY;
    }
    List<Inventory.Captured> tables = new ArrayList<>();
    for (Inventory.Captured table : found.tables()) {
      tables.add(table.withPartitions(new Partitions(this, table, since.get(0)).reconstruct()));
    }
    return new Inventory(tables, since.get(0));
  }

  /** A partitioned table counts unless its partitions are captured themselves. */
  private List<Table> capturedTables() throws SQLException {
    List<Table> matching = new ArrayList<>();
    for (Table table : tables("")) {
      if (!filter.includes(table.schema(), table.table())) {
        continue;
      }
      if (table.isPartitioned()
          && !source.option("includePartitionedTables").equals(Optional.of(true))) {
        if (partitions(table).stream()
            .anyMatch(part -> filter.includes(part.schema(), part.table()))) {
          continue;
        }
        if (source.isIncremental()) {
          throw new CdcException(
              "%s is partitioned, so it would be read as empty. Set"
                  + " 'scan.include-partitioned-tables.enabled' = 'true'.",
              table.name());
        }
      }
      matching.add(table);
    }
    return matching;
  }

  private List<Table> tables(String condition, String... parameters) throws SQLException {
    return rows(TABLES + condition, parameters).stream()
        .map(row ->
            new Table(
                row.get(0), row.get(1), row.get(2), row.get(3), row.get(4).equals("p"), row.get(5)))
        .toList();
  }

  List<Table> partitions(Table table) throws SQLException {
    if (!table.isPartitioned()) {
      return List.of();
    }
    return tables(
        """
        AND c.relkind = 'r' AND c.oid IN (
          WITH RECURSIVE tree(id) AS (
            SELECT ?::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id)
          SELECT id FROM tree)
        """,
        table.oid());
  }

  private void checkServer() throws SQLException {
    if (!source.readsChanges()) {
      return;
    }
    if (!values("SHOW wal_level").contains("logical")) {
      throw new CdcException(
          "the server does not log changes. Run `ALTER SYSTEM SET wal_level = logical` and restart"
              + " it. On Amazon RDS, set rds.logical_replication to 1.");
    }
    // Managed servers have a role in place of the attribute.
    List<String> user =
        rows("""
        SELECT quote_ident(current_user), (rolsuper OR rolreplication)::text,
          (SELECT pg_has_role(oid, 'USAGE')::text FROM pg_roles WHERE rolname = 'rds_replication')
        FROM pg_roles WHERE rolname = current_user
        """)
            .get(0);
    if (!user.subList(1, 3).contains("true")) {
      String grant =
          user.get(2) == null ? "ALTER ROLE %s REPLICATION" : "GRANT rds_replication TO %s";
      throw new CdcException(
          "the user may not read changes. Run `%s`.", grant.formatted(user.get(0)));
    }
  }

  static boolean isNew(Phase phase) {
    return phase == Phase.DEPLOYMENT || phase == Phase.FIRST_START;
  }

  private void checkPlugin() throws SQLException {
    for (String plugin :
        values(
            "SELECT plugin FROM pg_replication_slots WHERE slot_name = ? AND plugin IS NOT NULL",
            source.replicationSlot().orElse(""))) {
      if (!settings.plugin().startsWith(plugin)) {
        throw new CdcException(
            "its replication slot has the plugin '%1$s'. Set 'decoding.plugin.name' = '%1$s', or"
                + " use another slot, without state and with empty result tables.",
            plugin);
      }
    }
    if (!settings.usesPgoutput() && settings.needsEveryRow()) {
      throw new CdcException(
          "the plugin '%s' reports no truncation. Accept that with 'debezium.skipped.operations' ="
              + " 't', or set 'decoding.plugin.name' = 'pgoutput', which needs a new slot.",
          settings.plugin());
    }
  }

  private void checkSlot() throws SQLException {
    if (source.replicationSlot().filter(name -> !name.matches("[a-z0-9_]{1,63}")).isPresent()) {
      throw new CdcException("'slot.name' may have up to 63 lowercase letters, digits and '_'.");
    }
    if (settings.usesPgoutput() || retainedBytes().isPresent()) {
      return;
    }
    try {
      // Nothing else loads a plugin. This slot ends with the connection.
      rows(
          "SELECT pg_create_logical_replication_slot('weir_check_' || pg_backend_pid(), ?, true)",
          settings.plugin().startsWith("wal2json") ? "wal2json" : settings.plugin());
    } catch (SQLException failure) {
      if (UNDEFINED_FILE.equals(failure.getSQLState())) {
        throw new CdcException(
            "the server lacks the plugin '%s'. Set 'decoding.plugin.name' = 'pgoutput'.",
            settings.plugin());
      }
      // The source reports any other failure, and can wait longer for running transactions.
    }
  }

  private void checkColumns(Table table, Phase phase) throws SQLException {
    List<String> denied =
        values(
            "SELECT quote_ident(current_user) WHERE NOT has_any_column_privilege(?::oid, 'SELECT')",
            table.oid());
    if (!denied.isEmpty() && source.readsSnapshot() && phase != Phase.RESTORE) {
      throw new CdcException(
          "the user may not read %s. Run `GRANT SELECT ON %s TO %s`.",
          table.name(), table.name(), denied.get(0));
    }
    // Servers before version 12 have no attgenerated.
    List<List<String>> columns =
        rows(
            """
            SELECT attname, coalesce(to_jsonb(a) ->> 'attgenerated', '') FROM pg_attribute a
            WHERE attrelid = ?::oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum
            """,
            table.oid());
    settings.requireColumns(table.name(), columns.stream().map(column -> column.get(0)).toList());
    for (List<String> column : columns) {
      if (source.readsChanges()
          && !column.get(1).isEmpty()
          && settings.columns().contains(column.get(0))
          && !new Publication(this).hasGeneratedColumns()) {
        throw new CdcException(
            "column '%s' of %s is generated, so changes do not have its value. Compute it in the"
                + " query instead.",
            column.get(0), table.name());
      }
    }
  }

  private void checkIdentity(Table table, Phase phase) throws SQLException {
    if (!settings.isTable() || (settings.skips("u") && settings.skips("d"))) {
      return;
    }
    List<Table> parts = new ArrayList<>(List.of(table));
    parts.addAll(partitions(table));
    List<String> statements = new ArrayList<>();
    for (Table part : parts) {
      if (part.identity().equals("f") || (settings.isUpsert() && isIdentifiedByKey(part))) {
        continue;
      }
      // A job with state continues until a change lacks its previous row. That of a partition
      // would go unnoticed, but a new partition gets its identity only a moment later.
      boolean isNoticed = part == table && settings.usesPgoutput();
      if (isNew(phase) || (isNoticed ? hasChangedRows(part) : hasPages(part))) {
        statements.add("ALTER TABLE %s REPLICA IDENTITY FULL".formatted(part.name()));
      }
    }
    if (!statements.isEmpty()) {
      throw new CdcException(
          "the updates and deletions of %s lack the previous row. Run `%s`, or declare its primary"
              + " key and set 'changelog-mode' = 'upsert'. If it only gets inserts, set"
              + " 'debezium.skipped.operations' = 'u,d'.",
          table.name(), String.join("; ", statements));
    }
  }

  private boolean hasPages(Table table) throws SQLException {
    return !values("SELECT 1 WHERE pg_relation_size(?::oid) > 0", table.oid()).isEmpty();
  }

  private boolean hasChangedRows(Table table) throws SQLException {
    return !values(
            "SELECT 1 FROM pg_stat_all_tables WHERE relid = ?::oid AND n_tup_upd + n_tup_del > 0",
            table.oid())
        .isEmpty();
  }

  private boolean isIdentifiedByKey(Table table) throws SQLException {
    List<String> identity = identityColumns(table);
    return !identity.isEmpty()
        && (settings.key().isEmpty() || Set.copyOf(identity).equals(Set.copyOf(settings.key())));
  }

  List<String> identityColumns(Table table) throws SQLException {
    return values(
        """
        SELECT attname FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
        WHERE indrelid = ?::oid AND CASE ? WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END
        """,
        table.oid(),
        table.identity());
  }

  @Override
  OptionalLong retainedBytes() throws SQLException {
    return values(
            """
            SELECT coalesce(pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
              ELSE pg_current_wal_lsn() END, restart_lsn), 0)::bigint
            FROM pg_replication_slots WHERE slot_name = ?
            """,
            source.replicationSlot().orElse(""))
        .stream()
        .mapToLong(bytes -> Math.max(0, Long.parseLong(bytes)))
        .findAny();
  }

  /** The server notices the end of the job's connection a little later. */
  @Override
  void dropSlot() throws SQLException {
    for (int attempt = 1; ; attempt++) {
      try {
        rows(
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
                + " WHERE slot_name = ? AND database = current_database()",
            source.replicationSlot().orElse(""));
        return;
      } catch (SQLException failure) {
        if (!OBJECT_IN_USE.equals(failure.getSQLState()) || attempt == DROP_ATTEMPTS) {
          throw failure;
        }
        execute("SELECT pg_sleep(0.5)");
      }
    }
  }
}
