package weir.host.cdc;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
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
   * The recent commands that have attached a partition or an ancestor. If the same transaction has
   * created the partition, also that command: a system column is as old as the table. Unlike ATTACH
   * PARTITION, PARTITION OF leaves the columns as they were created.
   */
  private static final String ATTACHMENTS =
      """
      SELECT i.xmin, i.cmin, CASE WHEN i.xmin = created.xmin THEN created.cmin END,
        EXISTS (SELECT FROM pg_attribute a JOIN pg_attribute own USING (attrelid)
          WHERE attrelid = inhrelid AND own.attnum = -1 AND own.xmin = i.xmin AND a.attnum > 0
            AND NOT a.attisdropped AND a.xmin = i.xmin AND a.cmin::text::bigint < i.cmin::text::bigint)::text
      FROM pg_inherits i, pg_attribute created
      WHERE created.attrelid = ?::oid AND created.attnum = -1
        AND inhrelid IN (SELECT relid FROM pg_partition_ancestors(created.attrelid))
        AND age(i.xmin) BETWEEN 0 AND age(?::xid)
      """;

  /** A new file also sets relfrozenxid. */
  private static final String IS_REWRITTEN =
      """
      SELECT 1 FROM pg_class c, age(?::xid) since
      WHERE oid = ?::oid AND relfilenode <> oid
        AND age(c.xmin) BETWEEN 0 AND since AND age(relfrozenxid) <= since
      """;

  private static final String IS_OLDER = "age(writer) NOT BETWEEN 0 AND age(?::xid)";

  /**
   * Takes the commands that attached and created the table, and their transaction. A subtransaction
   * has another ID, but shares the numbering of commands with its parent.
   */
  private static final String IS_AFTER_ATTACHMENT =
      "command > ?::bigint OR command <= ?::bigint AND NOT writer = ?::xid";

  private static final String IS_FIRST_WRITTEN = "ctid = '(0,1)'";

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
      earlier.put(entry.getKey(), new Partition(now.name(), "", file, true, List.of()));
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
      if (before.attachment().isEmpty()) {
        if (mayHaveBeenAttachedWithRows(oid, now)) {
          throw refusal(now, "attached with rows, or written before it could be seen empty");
        }
      } else if (now.isAttachedSince(before)) {
        throw refusal(now, "detached and attached again");
      }
      Set<Period> rewrites = new LinkedHashSet<>(before.rewrites());
      rewrites.addAll(now.rewrites());
      if (!before.file().equals(now.file())) {
        if (!before.hadRows()) {
          rewrites.add(untilNow());
        } else if (before.file().isEmpty() || !hasKeptRows(oid)) {
          throw refusal(now, "truncated or rewritten");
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
    return isReadable() && hasRow(oid, "true", IS_OLDER, since);
  }

  private boolean mayHaveBeenAttachedWithRows(String oid, Partition partition) throws SQLException {
    if (!partition.hadRows()) {
      return false;
    }
    for (List<String> row : catalog.rows(ATTACHMENTS, oid, since)) {
      boolean isCreatedAsPartition = row.get(3).equals("true");
      if (!isCreatedAsPartition
          && !wasEmpty(oid, row.get(0), row.get(1), Optional.ofNullable(row.get(2)))) {
        return true;
      }
    }
    return false;
  }

  /**
   * Needs a table that no other session could see before it was attached: transaction IDs do not
   * show whether another session's rows preceded the command.
   */
  private boolean wasEmpty(
      String oid, String transaction, String attachment, Optional<String> creation)
      throws SQLException {
    return creation.isPresent()
        && isReadable()
        && hasRow(
            oid, IS_FIRST_WRITTEN, IS_AFTER_ATTACHMENT, attachment, creation.get(), transaction);
  }

  private boolean isReadable() throws SQLException {
    return !catalog
        .values("SELECT 1 WHERE has_table_privilege(?::oid, 'SELECT')", parent.oid())
        .isEmpty();
  }

  /** Reads through the parent, because its privileges do not extend to the partition. */
  private boolean hasRow(String oid, String sampled, String condition, String... parameters)
      throws SQLException {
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
          SELECT xmin AS writer, cmin::text::bigint AS command FROM %s
          WHERE tableoid = %d AND %s AND %s LIMIT %d
        ) sample WHERE %s LIMIT 1
        """
            .formatted(
                names.get(0), Long.parseLong(oid), names.get(1), sampled, SAMPLE_ROWS, condition);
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
