package weir.host.observe;

import java.util.List;
import org.apache.flink.metrics.Histogram;
import org.apache.flink.metrics.HistogramStatistics;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ArrayNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import weir.host.bridge.Frame;

/** The current values of metrics, as the message that {@code worker/flink_metrics.rs} reads. */
final class MetricsReport {
  /** Those of Flink's Prometheus reporter. */
  private static final double[] QUANTILES = {0.5, 0.75, 0.95, 0.98, 0.99, 0.999};

  private static final String TASK_SCOPE = "taskmanager_job_task";
  private static final String OPERATOR_SCOPE = TASK_SCOPE + "_operator";

  private final ObjectNode message = Frame.header("metrics");
  private final ArrayNode samples = message.putArray("samples");

  private MetricsReport() {}

  /** Stops at about {@code limit} samples, and then sets {@code truncated}. */
  static ObjectNode of(List<Registered> metrics, int limit) {
    MetricsReport report = new MetricsReport();
    for (Registered metric : metrics) {
      if (report.samples.size() >= limit) {
        return report.message.put("truncated", true);
      }
      if (isExported(metric)) {
        report.add(metric);
      }
    }
    return report.message;
  }

  /** Flink's task metrics describe its network stack. Weir exports its own for each subtask. */
  private static boolean isExported(Registered metric) {
    return !metric.scope().startsWith(TASK_SCOPE) || metric.scope().startsWith(OPERATOR_SCOPE);
  }

  private void add(Registered metric) {
    if (!(metric.metric() instanceof Histogram histogram)) {
      metric.value().ifPresent(value -> sample(metric, "", value));
      return;
    }
    try {
      sample(metric, "_count", histogram.getCount());
      HistogramStatistics statistics = histogram.getStatistics();
      for (double quantile : QUANTILES) {
        double value = statistics.getQuantile(quantile);
        if (Double.isFinite(value)) {
          sample(metric, "", value).put("quantile", Double.toString(quantile));
        }
      }
    } catch (RuntimeException | LinkageError ignored) {
      // A failing histogram must not hide the other metrics.
    }
  }

  private ObjectNode sample(Registered metric, String suffix, double value) {
    ObjectNode sample = samples.addObject();
    sample.put("name", metric.scope() + "_" + metric.name() + suffix).put("value", value);
    ObjectNode variables = sample.putObject("variables");
    metric.variables().forEach((key, text) -> variables.put(key, String.valueOf(text)));
    return sample;
  }
}
