package weir.host.cdc;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.DeserializationFeature;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;

/**
 * The captured tables at one time, for comparison with a later one. Snapshots store it as JSON, so
 * the names of the fields must not change.
 *
 * @param transaction the oldest transaction of PostgreSQL that was still running; empty for MySQL
 */
record Inventory(List<Captured> tables, String transaction) {
  /** Agrees with every database. */
  static final Inventory EMPTY = new Inventory(List.of(), "");

  private static final ObjectMapper JSON =
      new ObjectMapper().disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);

  /**
   * @param oid empty for MySQL
   * @param partitions by their OIDs
   */
  record Captured(
      String oid,
      String schema,
      String table,
      boolean partitioned,
      Map<String, Partition> partitions) {
    boolean matches(Captured other) {
      return oid.equals(other.oid) && schema.equals(other.schema) && table.equals(other.table);
    }

    Captured withPartitions(Map<String, Partition> all) {
      return new Captured(oid, schema, table, partitioned, all);
    }

    private Captured withChangesIn(List<ChangedPartitions.Partition> changes) {
      Map<String, Partition> all = new HashMap<>(partitions);
      for (ChangedPartitions.Partition changed : changes) {
        if (partitioned && oid.equals(changed.parent())) {
          Partition known =
              all.getOrDefault(changed.oid(), Partition.created(changed.name(), changed.oid()));
          all.put(changed.oid(), known.changedBy(changed.transaction()));
        }
      }
      return withPartitions(all);
    }
  }

  /**
   * @param attachment the server's major version, then the transactions that have attached it;
   *     empty if it is new
   * @param file its relfilenode; empty if it is known to have lost rows
   * @param rewrites when it was attached, or its file was replaced, while it was not known to have
   *     rows. The log may still show that it had.
   */
  record Partition(
      String name, String attachment, String file, boolean hadRows, List<Period> rewrites) {
    /** As it was at its creation. */
    static Partition created(String name, String oid) {
      return new Partition(name, "", oid, false, List.of());
    }

    Partition withRewrites(List<Period> periods) {
      return new Partition(name, attachment, file, hadRows, periods);
    }

    private Partition changedBy(int transaction) {
      boolean isLost = rewrites.stream().anyMatch(period -> period.contains(transaction));
      return new Partition(name, attachment, isLost ? "" : file, true, rewrites);
    }

    /** pg_upgrade attaches all partitions again. */
    boolean isAttachedSince(Partition earlier) {
      return !attachment.equals(earlier.attachment)
          && attachment.split(" ")[0].equals(earlier.attachment.split(" ")[0]);
    }
  }

  /** A range of PostgreSQL's transaction IDs, which wrap around. {@code end} is excluded. */
  record Period(int start, int end) {
    boolean contains(int transaction) {
      return Integer.compareUnsigned(transaction - start, end - start) < 0;
    }
  }

  static Inventory parse(String json) throws IOException {
    return JSON.readValue(json, Inventory.class);
  }

  String toJson() throws IOException {
    return JSON.writeValueAsString(this);
  }

  Inventory withChangesIn(List<ChangedPartitions.Partition> changes) {
    return new Inventory(
        tables.stream().map(table -> table.withChangesIn(changes)).toList(), transaction);
  }
}
