package weir.host.observe;

import java.util.ArrayList;
import java.util.List;
import org.apache.flink.metrics.Histogram;
import org.apache.flink.metrics.HistogramStatistics;
import weir.host.bridge.Messages.MetricSample;
import weir.host.bridge.Messages.MetricSamples;

/** The current values of metrics, for {@code worker/flink_metrics.rs}. */
final class MetricsReport {
  /** Those of Flink's Prometheus reporter. */
  private static final double[] QUANTILES = {0.5, 0.75, 0.95, 0.98, 0.99, 0.999};

  private static final String TASK_SCOPE = "taskmanager_job_task";
  private static final String OPERATOR_SCOPE = TASK_SCOPE + "_operator";

  private final List<MetricSample> samples = new ArrayList<>();

  private MetricsReport() {}

  /** Stops at about {@code limit} samples, and then sets {@code truncated}. */
  static MetricSamples of(List<Registered> metrics, int limit) {
    MetricsReport report = new MetricsReport();
    for (Registered metric : metrics) {
      if (report.samples.size() >= limit) {
        return new MetricSamples().samples(report.samples).truncated(true);
      }
      if (isExported(metric)) {
        report.add(metric);
      }
    }
    return new MetricSamples().samples(report.samples);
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
          sample(metric, "", value).quantile(Double.toString(quantile));
        }
      }
    } catch (RuntimeException | LinkageError ignored) {
      // A failing histogram must not hide the other metrics.
    }
  }

  private MetricSample sample(Registered metric, String suffix, double value) {
    MetricSample sample = new MetricSample().name(metric.scope() + "_" + metric.name() + suffix);
    samples.add(sample.value(value).variables(metric.variables()));
    return sample;
  }
}
