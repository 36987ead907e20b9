package weir.host.cdc;

import java.io.IOException;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** The latest inventory of a source, which the subtasks in one JVM share. Thread-safe. */
final class TableWatch {
  private final CdcSource source;
  private final ChangedPartitions changed;

  /** Held during the queries, for which a snapshot must not wait. */
  private final Object comparing = new Object();

  private final Set<String> restored = new HashSet<>();

  /** Null until a subtask has started. */
  private volatile Inventory latest;

  TableWatch(CdcSource source) {
    this.source = source;
    changed = ChangedPartitions.open(source.settings());
  }

  /** Compares the database with the inventories of a subtask's state, before the subtask reads. */
  void start(Iterable<String> stored) throws IOException {
    synchronized (comparing) {
      List<Inventory> earlier = new ArrayList<>();
      for (String json : stored) {
        if (!restored.contains(json)) {
          earlier.add(Inventory.parse(json));
        }
      }
      if (isStarted() && earlier.isEmpty()) {
        return;
      }
      try (Catalog catalog = source.connect()) {
        Catalog.confirm(() -> compare(catalog, earlier));
      } catch (CdcException refusal) {
        throw CdcChecks.about(source, refusal);
      } catch (SQLException failure) {
        throw CdcChecks.unavailable(source, failure);
      }
      stored.forEach(restored::add);
    }
  }

  /** Does nothing in a JVM without a subtask of the source. */
  void update(Catalog catalog) throws SQLException {
    synchronized (comparing) {
      if (isStarted()) {
        Catalog.confirm(() -> compare(catalog, List.of()));
      }
    }
  }

  /** What a snapshot stores. */
  synchronized Inventory current() {
    return latest.withChangesIn(changed.list());
  }

  boolean isStarted() {
    return latest != null;
  }

  void close() {
    changed.close();
  }

  private void compare(Catalog catalog, List<Inventory> stored) throws SQLException {
    List<ChangedPartitions.Partition> changes = changed.list();
    Inventory found = catalog.inventory();
    for (Inventory earlier : stored) {
      catalog.compare(earlier, found);
    }
    if (isStarted()) {
      catalog.compare(latest.withChangesIn(changes), found);
    }
    synchronized (this) {
      latest = found;
      changed.forget(changes);
    }
  }
}
