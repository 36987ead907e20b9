package weir.host.cdc;

import java.sql.SQLException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import weir.host.cdc.Inventory.Captured;
import weir.host.cdc.Inventory.Partition;

/**
 * Finds the partitions that have lost or gained rows without a change in the log. PostgreSQL
 * publishes neither under the name of the partitioned table.
 */
final class Partitions {
  /** The oldest rows of a rewritten table come first. */
  private static final int SAMPLE_ROWS = 10_000;

  /** Takes no lock, so that it does not wait for the maintenance of a partition. */
  private static final String LEAVES =
      """
      WITH RECURSIVE tree(id, attachment) AS (
        SELECT ?::oid, (current_setting('server_version_num')::int / 10000)::text
        UNION ALL
        SELECT inhrelid, attachment || ' ' || i.xmin::text FROM pg_inherits i JOIN tree ON inhparent = id)
      SELECT c.oid, format('%I.%I', nspname, relname), attachment, relfilenode,
        (relpages > 0 OR pg_stat_get_tuples_inserted(c.oid) > 0)::text
      FROM tree JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
      WHERE relkind = 'r'
      """;

  /**
   * The recent commands that have attached a partition or an ancestor, and whether the transaction
   * also created the partition. The row type is as old as the table.
   */
  private static final String ATTACHMENTS =
      """
      SELECT i.xmin, i.cmin, (i.xmin = t.xmin)::text FROM pg_inherits i, pg_type t
      WHERE typrelid = ?::oid AND inhrelid IN (SELECT relid FROM pg_partition_ancestors(typrelid))
        AND age(i.xmin) BETWEEN 0 AND age(?::xid)
      """;

  private static final String IS_OLDER = "age(writer) NOT BETWEEN 0 AND age(?::xid)";
  private static final String IS_EARLIER_COMMAND = "writer = ?::xid AND command < ?::bigint";

  private final Catalog catalog;
  private final Captured parent;

  /** The oldest transaction that was running at the earlier check. */
  private final String since;

  Partitions(Catalog catalog, Captured parent, String since) {
    this.catalog = catalog;
    this.parent = parent;
    this.since = since;
  }

  /** By their OIDs. */
  static Map<String, Partition> list(Catalog catalog, String parent) throws SQLException {
    Map<String, Partition> partitions = new HashMap<>();
    for (List<String> row : catalog.rows(LEAVES, parent)) {
      partitions.put(
          row.get(0), new Partition(row.get(1), row.get(2), row.get(3), row.get(4).equals("true")));
    }
    return partitions;
  }

  void compareWith(Map<String, Partition> earlier) throws SQLException {
    for (Map.Entry<String, Partition> known : earlier.entrySet()) {
      if (!parent.partitions().containsKey(known.getKey())) {
        throw refusal(known.getValue(), "dropped or detached");
      }
    }
    for (Map.Entry<String, Partition> entry : parent.partitions().entrySet()) {
      String oid = entry.getKey();
      Partition now = entry.getValue();
      Partition before = earlier.getOrDefault(oid, Partition.created(now.name(), oid));
      if (before.attachment().isEmpty()) {
        if (wasAttachedWithRows(oid, now)) {
          throw refusal(now, "attached with rows");
        }
      } else if (now.isAttachedSince(before)) {
        throw refusal(now, "detached and attached again");
      }
      if (!before.file().equals(now.file())
          && !hasKeptRows(oid, before.hadRows() || now.hadRows())) {
        throw refusal(now, "truncated or rewritten");
      }
    }
  }

  /**
   * VACUUM FULL and CLUSTER also replace the file, but a row keeps its transaction. A rewrite by
   * ALTER TABLE cannot be told from a truncation and new rows.
   */
  private boolean hasKeptRows(String oid, boolean hadRows) throws SQLException {
    // A rewrite that finds no rows sets reltuples to 0. TRUNCATE sets it to -1, until an analysis.
    String wasEmpty =
        """
        SELECT 1 FROM pg_class WHERE oid = ?::oid AND reltuples = 0 AND (NOT ?::boolean
          OR pg_stat_get_tuples_deleted(oid) >= greatest(1, pg_stat_get_tuples_inserted(oid)))
        """;
    return !catalog.values(wasEmpty, oid, String.valueOf(hadRows)).isEmpty()
        || (isReadable() && hasRow(oid, IS_OLDER, since));
  }

  private boolean wasAttachedWithRows(String oid, Partition partition) throws SQLException {
    for (List<String> attachment : catalog.rows(ATTACHMENTS, oid, since)) {
      String transaction = attachment.get(0);
      // An older transaction can only have written to such a partition after its creation.
      boolean isCreatedThen = attachment.get(2).equals("true");
      boolean hasEarlierRows =
          isReadable()
              ? hasRow(oid, IS_EARLIER_COMMAND, transaction, attachment.get(1))
                  || (!isCreatedThen && hasRow(oid, IS_OLDER, transaction))
              : !isCreatedThen && partition.hadRows();
      if (hasEarlierRows) {
        return true;
      }
    }
    return false;
  }

  private boolean isReadable() throws SQLException {
    return !catalog
        .values("SELECT 1 WHERE has_table_privilege(?::oid, 'SELECT')", parent.oid())
        .isEmpty();
  }

  /** Reads through the parent, because its privileges do not extend to the partition. */
  private boolean hasRow(String oid, String condition, String... parameters) throws SQLException {
    List<String> names =
        catalog
            .rows(
                "SELECT ?::oid::regclass, coalesce(pg_get_partition_constraintdef(?::oid), 'true')",
                parent.oid(),
                oid)
            .get(0);
    String query =
        """
        SELECT 1 FROM (
          SELECT xmin AS writer, cmin::text::bigint AS command FROM %s WHERE tableoid = %d AND %s LIMIT %d
        ) sample WHERE %s LIMIT 1
        """
            .formatted(names.get(0), Long.parseLong(oid), names.get(1), SAMPLE_ROWS, condition);
    return !catalog.values(query, parameters).isEmpty();
  }

  private static CdcException refusal(Partition partition, String how) {
    return new CdcException(
        "partition %s was %s, which the log does not show. Drop the replication slot and start"
            + " without state and with empty result tables, or set 'debezium.skipped.operations' ="
            + " 't' to ignore it.",
        partition.name(), how);
  }
}
