package weir.host.cdc;

import java.sql.SQLException;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import weir.host.cdc.Inventory.Captured;

/** The latest inventory of a source, which the subtasks in one JVM share. Thread-safe. */
final class TableWatch {
  private static final Logger LOG = LoggerFactory.getLogger(TableWatch.class);

  private final CdcSource source;
  private final ChangedPartitions changed;

  /** Held during the queries, for which a snapshot must not wait. */
  private final Object comparing = new Object();

  /** Null until a subtask has started. */
  private volatile Inventory latest;

  TableWatch(CdcSource source) {
    this.source = source;
    changed = ChangedPartitions.open(source.settings());
  }

  /** Compares the database with the inventories of all subtasks, before the first one reads. */
  void start(Callable<List<String>> stored, boolean isRestored) throws Exception {
    synchronized (comparing) {
      if (isStarted()) {
        return;
      }
      Set<Inventory> earlier = new LinkedHashSet<>();
      for (String json : stored.call()) {
        earlier.add(Inventory.parse(json));
      }
      try (Catalog catalog = source.connect()) {
        if (isRestored && earlier.isEmpty()) {
          Inventory found = catalog.inventory();
          earlier.add(catalog.reconstruct(found));
          found.tables().stream().filter(Captured::partitioned).forEach(this::warnOfUnlisted);
        }
        Catalog.confirm(() -> compare(catalog, List.copyOf(earlier)));
      } catch (CdcException refusal) {
        throw CdcChecks.about(source, refusal);
      } catch (SQLException failure) {
        throw CdcChecks.unavailable(source, failure);
      }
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

  private void warnOfUnlisted(Captured table) {
    LOG.warn(
        "Table '{}': the snapshot does not list the partitions of {}.{}. If one was dropped or"
            + " detached before this restore, its rows remain in the results. In that case, drop"
            + " the replication slot and start without state and with empty result tables.",
        source.name(),
        table.schema(),
        table.table());
  }

  private void compare(Catalog catalog, List<Inventory> stored) throws SQLException {
    List<ChangedPartitions.Partition> changes = changed.list();
    Inventory found = catalog.inventory();
    for (Inventory earlier : stored) {
      found = catalog.compare(earlier, found);
    }
    if (isStarted()) {
      found = catalog.compare(latest.withChangesIn(changes), found);
    }
    synchronized (this) {
      latest = found;
      changed.forget(changes);
    }
  }
}
