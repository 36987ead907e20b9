package weir.host.cdc;

import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import weir.host.cdc.Catalog.Phase;

/**
 * Watches the databases of a running job for what leaves no trace among its changes, such as a
 * table that was renamed or is no longer published. Also measures the log that each slot retains.
 */
public final class CdcMonitor {
  private static final Logger LOG = LoggerFactory.getLogger(CdcMonitor.class);
  private static final long FIRST_INTERVAL_SECONDS = 2;
  private static final long INTERVAL_SECONDS = 30;

  private final Map<OperatorID, CdcSource> sources;
  private final Map<OperatorID, TableWatch> watches = new HashMap<>();
  private final Map<String, Long> retainedBytes = new ConcurrentHashMap<>();
  private final CountDownLatch stopped = new CountDownLatch(1);

  public CdcMonitor(Map<OperatorID, CdcSource> sources) {
    this.sources = sources;
    sources.forEach((operator, source) -> {
      if (source.readsChanges() && source.settings().needsEveryRow()) {
        watches.put(operator, new TableWatch(source));
      }
    });
  }

  /** By their operators. */
  public Map<OperatorID, CdcSource> sources() {
    return sources;
  }

  /** By the name of the slot. */
  public Map<String, Long> retainedBytes() {
    return Map.copyOf(retainedBytes);
  }

  /**
   * Returns after {@link #stop} or a failure.
   *
   * @param checksServers set in one JVM. The others only compare the tables that they read.
   */
  public void run(boolean checksServers, Consumer<Throwable> fail) {
    try {
      // The connector creates its slot soon after the start.
      for (long seconds = FIRST_INTERVAL_SECONDS;
          !stopped.await(seconds, TimeUnit.SECONDS);
          seconds = Math.min(2 * seconds, INTERVAL_SECONDS)) {
        sources.forEach((operator, source) -> inspect(source, watch(operator), checksServers));
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    } catch (RuntimeException failure) {
      fail.accept(failure);
    }
  }

  public void stop() {
    stopped.countDown();
    watches.values().forEach(TableWatch::close);
  }

  Optional<TableWatch> watch(OperatorID operator) {
    return Optional.ofNullable(watches.get(operator));
  }

  private void inspect(CdcSource source, Optional<TableWatch> watch, boolean checksServer) {
    if (!source.readsChanges()
        || (!checksServer && watch.filter(TableWatch::isStarted).isEmpty())) {
      return;
    }
    try (Catalog catalog = source.connect()) {
      if (checksServer) {
        String slot = source.replicationSlot().orElse("");
        catalog
            .retainedBytes()
            .ifPresentOrElse(
                bytes -> retainedBytes.put(slot, bytes), () -> retainedBytes.remove(slot));
        Catalog.confirm(() -> catalog.check(Phase.RUNNING));
      }
      if (watch.isPresent()) {
        watch.get().update(catalog);
      }
    } catch (CdcException refusal) {
      throw CdcChecks.about(source, refusal);
    } catch (SQLException outage) {
      // The source reports it.
      LOG.debug("Cannot look up table '{}'", source.name(), outage);
    }
  }
}
