package weir.host.cdc;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.stream.Collectors;
import weir.host.cdc.Catalog.Phase;
import weir.host.cdc.PostgresCatalog.Table;

/**
 * Publishes the captured tables before the connector starts. It would otherwise publish all tables,
 * after which the server rejects updates of those without a primary key.
 */
final class Publication {
  /** Lets one source at a time change the publications of a database. */
  private static final long LOCK = 0x776569725f707562L;

  private static final int FIRST_VERSION_WITH_ROOTS = 130_000;

  private final PostgresCatalog catalog;
  private final SourceSettings settings;

  /** Debezium does not quote it. */
  private final String name;

  Publication(PostgresCatalog catalog) {
    this.catalog = catalog;
    settings = catalog.settings;
    name = settings.get("publication.name").orElse("dbz_publication").toLowerCase(Locale.ROOT);
  }

  /** Returns warnings. */
  List<String> check(List<Table> tables, Phase phase) throws SQLException {
    if (!settings.usesPgoutput()) {
      return List.of();
    }
    if (phase == Phase.FIRST_START || phase == Phase.RESTORE) {
      // The end of the connection releases it.
      catalog.execute("SELECT pg_advisory_lock(" + LOCK + ")");
    }
    boolean exists = attribute("pubname").isPresent();
    Optional<String> mode = settings.get("publication.autocreate.mode");
    boolean isCreatedByConnector =
        mode.isPresent()
            ? !mode.get().equalsIgnoreCase("disabled")
            : settings.get("table.include.list").isEmpty();
    if (isCreatedByConnector
        && (!exists || mode.filter("filtered"::equalsIgnoreCase).isPresent())) {
      return List.of();
    }
    List<String> published =
        catalog.values(
            "SELECT format('%I.%I', schemaname, tablename) FROM pg_publication_tables WHERE pubname"
                + " = ?",
            name);
    List<Table> missing =
        tables.stream().filter(table -> !published.contains(table.name())).toList();
    if (!missing.isEmpty()) {
      publish(missing, exists, mode.isEmpty(), phase);
    }
    return exists ? checkOperations() : List.of();
  }

  private void publish(List<Table> tables, boolean exists, boolean mayChange, Phase phase)
      throws SQLException {
    String quoted = catalog.values("SELECT quote_ident(?)", name).get(0);
    String list = tables.stream().map(Table::name).collect(Collectors.joining(", "));
    boolean hasPartitions = tables.stream().anyMatch(Table::isPartitioned);
    boolean hasRoots =
        Integer.parseInt(catalog.values("SHOW server_version_num").get(0))
            >= FIRST_VERSION_WITH_ROOTS;
    if (hasPartitions && !hasRoots) {
      throw new CdcException(
          "before PostgreSQL 13, the changes of a partitioned table cannot be read. Name its"
              + " partitions in 'table-name'.");
    }
    if (exists && sharesTree(tables)) {
      throw new CdcException(
          "publication '%s' has a parent or a partition of %s, and can name each change only once."
              + " Set 'debezium.publication.name' to a new name.",
          name, list);
    }
    if (hasPartitions && exists && !isSet("pubviaroot")) {
      throw new CdcException(
          "publication '%s' has the changes of a partitioned table under the names of its"
              + " partitions. Run `ALTER PUBLICATION %s SET (publish_via_partition_root = true)`,"
              + " or set 'debezium.publication.name' to a new name.",
          name, quoted);
    }
    String statement =
        exists
            ? "ALTER PUBLICATION %s ADD TABLE %s".formatted(quoted, list)
            : "CREATE PUBLICATION %s FOR TABLE %s%s"
                .formatted(
                    quoted, list, hasRoots ? " WITH (publish_via_partition_root = true)" : "");
    boolean addsTables =
        catalog.source.option("isScanNewlyAddedTableEnabled").equals(Optional.of(true));
    if (phase == Phase.RUNNING && addsTables) {
      return;
    }
    if (phase == Phase.RUNNING || (phase == Phase.RESTORE && !addsTables)) {
      throw new CdcException(
          "publication '%s' lacks %s, so changes may have been missed. Start without state and with"
              + " empty result tables, or accept that and run `%s`.",
          name, list, statement);
    }
    for (Table table : tables) {
      requireIdentity(table);
    }
    if (!mayChange || !isAllowed(tables, exists)) {
      throw new CdcException(
          "publication '%s' lacks %s. As the owner, run `%s`.", name, list, statement);
    }
    if (phase != Phase.DEPLOYMENT) {
      catalog.execute(statement);
    }
  }

  private boolean sharesTree(List<Table> tables) throws SQLException {
    String query =
        """
        WITH RECURSIVE up(id) AS (
            SELECT ?::oid UNION SELECT inhparent FROM pg_inherits JOIN up ON inhrelid = id),
          down(id) AS (
            SELECT ?::oid UNION SELECT inhrelid FROM pg_inherits JOIN down ON inhparent = id)
        SELECT 1 FROM pg_publication_tables t JOIN pg_namespace n ON nspname = schemaname
          JOIN pg_class c ON relnamespace = n.oid AND relname = tablename
        WHERE pubname = ? AND (relispartition OR relkind = 'p')
          AND c.oid IN (SELECT id FROM up UNION SELECT id FROM down)
        """;
    for (Table table : tables) {
      if (!catalog.values(query, table.oid(), table.oid(), name).isEmpty()) {
        return true;
      }
    }
    return false;
  }

  private void requireIdentity(Table table) throws SQLException {
    for (Table part : table.isPartitioned() ? catalog.partitions(table) : List.of(table)) {
      if (!part.identity().equals("f") && catalog.identityColumns(part).isEmpty()) {
        throw new CdcException(
            "%s has no primary key, so the server would reject its updates once it is published."
                + " Run `ALTER TABLE %s REPLICA IDENTITY FULL`.",
            part.name(), part.name());
      }
    }
  }

  private boolean isAllowed(List<Table> tables, boolean exists) throws SQLException {
    List<String> answers = new ArrayList<>();
    answers.addAll(
        exists
            ? catalog.values(
                "SELECT (pg_has_role(pubowner, 'USAGE') AND NOT puballtables)::text FROM"
                    + " pg_publication WHERE pubname = ?",
                name)
            : catalog.values("SELECT has_database_privilege(current_database(), 'CREATE')::text"));
    for (Table table : tables) {
      answers.addAll(
          catalog.values(
              "SELECT pg_has_role(relowner, 'USAGE')::text FROM pg_class WHERE oid = ?::oid",
              table.oid()));
    }
    return !answers.contains("false");
  }

  /** A program that decodes the changes itself gets only a warning. */
  private List<String> checkOperations() throws SQLException {
    List<String> warnings = new ArrayList<>();
    for (String operation : List.of("insert", "update", "delete", "truncate")) {
      String code = operation.equals("insert") ? "c" : operation.substring(0, 1);
      if (attribute("pub" + operation).equals(Optional.of("false")) && !settings.skips(code)) {
        if (settings.isTable()) {
          throw new CdcException(
              "publication '%s' leaves out every %s. Add that to its 'publish' parameter, or add"
                  + " '%s' to 'debezium.skipped.operations'.",
              name, operation, code);
        }
        warnings.add("publication '%s' leaves out every %s".formatted(name, operation));
      }
    }
    return warnings;
  }

  /** Possible from PostgreSQL 18 on. */
  boolean hasGeneratedColumns() throws SQLException {
    return attribute("pubgencols").equals(Optional.of("s"));
  }

  private boolean isSet(String column) throws SQLException {
    return attribute(column).equals(Optional.of("true"));
  }

  /** Empty without the publication, or if the server's version lacks the column. */
  private Optional<String> attribute(String column) throws SQLException {
    List<String> values =
        catalog.values(
            "SELECT coalesce(to_jsonb(p) ->> ?, '') FROM pg_publication p WHERE pubname = ?",
            column,
            name);
    return values.stream().filter(value -> !value.isEmpty()).findAny();
  }
}
