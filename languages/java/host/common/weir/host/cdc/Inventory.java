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

    private Captured withChangesIn(List<ChangedPartitions.Partition> changes) {
      Map<String, Partition> all = new HashMap<>(partitions);
      for (ChangedPartitions.Partition changed : changes) {
        if (partitioned && oid.equals(changed.parent())) {
          Partition known =
              all.getOrDefault(changed.oid(), Partition.created(changed.name(), changed.oid()));
          all.put(
              changed.oid(), new Partition(known.name(), known.attachment(), known.file(), true));
        }
      }
      return new Captured(oid, schema, table, partitioned, all);
    }
  }

  /**
   * @param attachment the server's major version, then the transactions that have attached it;
   *     empty if it is new
   * @param file its relfilenode
   */
  record Partition(String name, String attachment, String file, boolean hadRows) {
    /** As it was at its creation. */
    static Partition created(String name, String oid) {
      return new Partition(name, "", oid, false);
    }

    /** pg_upgrade attaches all partitions again. */
    boolean isAttachedSince(Partition earlier) {
      return !attachment.equals(earlier.attachment)
          && attachment.split(" ")[0].equals(earlier.attachment.split(" ")[0]);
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
