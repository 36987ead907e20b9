package weir.host.cdc;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import weir.host.cdc.Inventory.Captured;
import weir.host.cdc.Inventory.Partition;
import weir.host.cdc.Inventory.Period;

/**
 * Finds the partitions that have lost or gained rows without a change in the log. PostgreSQL
 * publishes neither under the name of the partitioned table.
 */
final class Partitions {
  /** The oldest rows of a rewritten table come first. */
  private static final int SAMPLE_ROWS = 10_000;

  private static final int MAX_REWRITES = 16;

  /** Locks only partitions without known pages, so that it does not wait for long maintenance. */
  private static final String LEAVES =
      """
      WITH RECURSIVE tree(id, attachment) AS (
        SELECT ?::oid, (current_setting('server_version_num')::int / 10000)::text
        UNION ALL
        SELECT inhrelid, attachment || ' ' || i.xmin::text FROM pg_inherits i JOIN tree ON inhparent = id)
      SELECT c.oid, format('%I.%I', nspname, relname), attachment, relfilenode,
        (CASE WHEN relpages > 0 THEN true ELSE coalesce(pg_relation_size(c.oid), 1) > 0 END)::text
      FROM tree JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
      WHERE relkind = 'r'
      """;

  /**
   * Whether ATTACH PARTITION has recently added a partition or an ancestor. Unlike that command,
   * PARTITION OF leaves the columns as they were created. A system column is as old as its table.
   */
  private static final String IS_ATTACHED =
      """
      SELECT 1 FROM pg_inherits i
      WHERE inhrelid IN (SELECT relid FROM pg_partition_ancestors(?::oid))
        AND age(i.xmin) BETWEEN 0 AND age(?::xid)
        AND NOT EXISTS (SELECT FROM pg_attribute a JOIN pg_attribute own USING (attrelid)
          WHERE attrelid = inhrelid AND own.attnum = -1 AND own.xmin = i.xmin AND a.attnum > 0
            AND NOT a.attisdropped AND a.xmin = i.xmin AND a.cmin::text::bigint < i.cmin::text::bigint)
      """;

  /** A new file also sets relfrozenxid. */
  private static final String IS_REWRITTEN =
      """
      SELECT 1 FROM pg_class c, age(?::xid) since
      WHERE oid = ?::oid AND relfilenode <> oid
        AND age(c.xmin) BETWEEN 0 AND since AND age(relfrozenxid) <= since
      """;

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
          row.get(0),
          new Partition(row.get(1), row.get(2), row.get(3), row.get(4).equals("true"), List.of()));
    }
    return partitions;
  }

  /** The partitions at the earlier time, as far as the catalog shows. It omits dropped ones. */
  Map<String, Partition> reconstruct() throws SQLException {
    Map<String, Partition> earlier = new HashMap<>();
    for (Map.Entry<String, Partition> entry : parent.partitions().entrySet()) {
      Partition now = entry.getValue();
      boolean isRewritten = !catalog.values(IS_REWRITTEN, since, entry.getKey()).isEmpty();
      String file = isRewritten ? entry.getKey() : now.file();
      // Only a partition that has kept its file can be seen to have been empty.
      boolean hadRows = isRewritten || now.hadRows();
      earlier.put(entry.getKey(), new Partition(now.name(), "", file, hadRows, List.of()));
    }
    return earlier;
  }

  /** Returns the current partitions, with the rewrites that the log has yet to confirm. */
  Map<String, Partition> compareWith(Map<String, Partition> earlier) throws SQLException {
    for (Map.Entry<String, Partition> known : earlier.entrySet()) {
      if (!parent.partitions().containsKey(known.getKey())) {
        throw refusal(known.getValue(), "dropped or detached");
      }
    }
    Map<String, Partition> compared = new HashMap<>();
    for (Map.Entry<String, Partition> entry : parent.partitions().entrySet()) {
      String oid = entry.getKey();
      Partition now = entry.getValue();
      Partition before = earlier.getOrDefault(oid, Partition.created(now.name(), oid));
      Set<Period> rewrites = new LinkedHashSet<>(before.rewrites());
      rewrites.addAll(now.rewrites());
      if (!before.attachment().isEmpty()) {
        if (now.isAttachedSince(before)) {
          throw refusal(now, "detached and attached again");
        }
      } else if (!catalog.values(IS_ATTACHED, oid, since).isEmpty()) {
        // Neither transaction IDs nor command numbers prove that a row has followed the attachment.
        if (now.hadRows() || before.hadRows()) {
          throw refusal(now, "attached with rows, or written before it could be seen empty");
        }
        // VACUUM may have removed the pages of deleted rows.
        rewrites.add(untilNow());
      }
      if (!before.file().equals(now.file())) {
        if (!before.hadRows()) {
          rewrites.add(untilNow());
        } else if (before.file().isEmpty() || !hasKeptRows(oid)) {
          throw refusal(now, "truncated or rewritten, or emptied after its attachment");
        }
      }
      compared.put(oid, now.withRewrites(limit(List.copyOf(rewrites))));
    }
    return compared;
  }

  private Period untilNow() throws SQLException {
    String next = catalog.values("SELECT txid_snapshot_xmax(txid_current_snapshot())").get(0);
    return new Period(Integer.parseUnsignedInt(since), (int) Long.parseLong(next));
  }

  /** Joins the two oldest periods if there are too many. */
  private static List<Period> limit(List<Period> periods) {
    List<Period> limited = new ArrayList<>(periods);
    limited.sort((left, right) -> left.start() - right.start());
    while (limited.size() > MAX_REWRITES) {
      Period first = limited.remove(0);
      int end = limited.get(0).end();
      limited.set(0, new Period(first.start(), first.contains(end) ? first.end() : end));
    }
    return limited;
  }

  /**
   * VACUUM FULL and CLUSTER also replace the file, but a row keeps its transaction. A rewrite by
   * ALTER TABLE cannot be told from a truncation and new rows.
   */
  private boolean hasKeptRows(String oid) throws SQLException {
    if (catalog
        .values("SELECT 1 WHERE has_table_privilege(?::oid, 'SELECT')", parent.oid())
        .isEmpty()) {
      return false;
    }
    // Reads through the parent, because its privileges do not extend to the partition.
    List<String> names =
        catalog
            .rows(
                "SELECT ?::oid::regclass, coalesce(pg_get_partition_constraintdef(?::oid), 'true')",
                parent.oid(),
                oid)
            .get(0);
    String query =
        """
        SELECT 1 FROM (SELECT xmin AS writer FROM %s WHERE tableoid = %d AND %s LIMIT %d) sample
        WHERE age(writer) NOT BETWEEN 0 AND age(?::xid) LIMIT 1
        """
            .formatted(names.get(0), Long.parseLong(oid), names.get(1), SAMPLE_ROWS);
    return !catalog.values(query, since).isEmpty();
  }

  private static CdcException refusal(Partition partition, String how) {
    return new CdcException(
        "partition %s was %s, which the log does not show. Drop the replication slot and start"
            + " without state and with empty result tables, or set 'debezium.skipped.operations' ="
            + " 't' to ignore it.",
        partition.name(), how);
  }
}
