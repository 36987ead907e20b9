package weir.host.observe;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.flink.metrics.Metric;
import org.apache.flink.metrics.View;
import org.apache.flink.runtime.metrics.NoOpMetricRegistry;
import org.apache.flink.runtime.metrics.groups.AbstractMetricGroup;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The metrics of one task or coordinator, in the order of their registration. */
final class Registry extends NoOpMetricRegistry {
  private static final Logger LOG = LoggerFactory.getLogger(Registry.class);
  private static final List<Registry> OPEN = new CopyOnWriteArrayList<>();

  static {
    int period = View.UPDATE_INTERVAL_SECONDS;
    Executors.newSingleThreadScheduledExecutor(Registry::viewThread)
        .scheduleAtFixedRate(Registry::updateViews, period, period, TimeUnit.SECONDS);
  }

  private record Key(AbstractMetricGroup<?> group, String name) {}

  private final Map<Key, Registered> metrics = new LinkedHashMap<>();

  private Registry() {}

  static Registry open() {
    Registry registry = new Registry();
    OPEN.add(registry);
    return registry;
  }

  void close() {
    OPEN.remove(this);
  }

  /** The metrics of all open registries. */
  static List<Registered> everything() {
    return OPEN.stream().flatMap(registry -> registry.metrics().stream()).toList();
  }

  synchronized List<Registered> metrics() {
    return List.copyOf(metrics.values());
  }

  // Flink 1.20 declares the group as a raw type.
  @Override
  @SuppressWarnings("rawtypes")
  public void register(Metric metric, String name, AbstractMetricGroup group) {
    Registered registered = Registered.of(metric, name, group);
    synchronized (this) {
      metrics.put(new Key(group, name), registered);
    }
  }

  @Override
  @SuppressWarnings("rawtypes")
  public synchronized void unregister(Metric metric, String name, AbstractMetricGroup group) {
    metrics.remove(new Key(group, name));
  }

  private static Thread viewThread(Runnable work) {
    Thread thread = new Thread(work, "weir-metric-views");
    thread.setDaemon(true);
    // The thread outlives the attempt whose class loader it would otherwise inherit.
    thread.setContextClassLoader(Registry.class.getClassLoader());
    return thread;
  }

  /** Meters compute their rates in these updates. */
  private static void updateViews() {
    for (Registered registered : everything()) {
      if (registered.metric() instanceof View view) {
        try {
          view.update();
        } catch (RuntimeException | LinkageError cause) {
          LOG.debug("Cannot update the metric {}", registered.name(), cause);
        }
      }
    }
  }
}
