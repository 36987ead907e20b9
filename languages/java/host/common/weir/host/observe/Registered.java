package weir.host.observe;

import java.util.Map;
import java.util.OptionalDouble;
import org.apache.flink.metrics.CharacterFilter;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.Gauge;
import org.apache.flink.metrics.Meter;
import org.apache.flink.metrics.Metric;
import org.apache.flink.runtime.metrics.groups.AbstractMetricGroup;

/**
 * A metric with its place in Flink's group hierarchy.
 *
 * @param scope the logical scope, such as {@code taskmanager_job_task_operator_kinesisanalytics}
 * @param variables the group's variables, such as {@code <subtask_index>}
 */
record Registered(Metric metric, String name, String scope, Map<String, String> variables) {
  static Registered of(Metric metric, String name, AbstractMetricGroup<?> group) {
    String scope = group.getLogicalScope(CharacterFilter.NO_OP_FILTER, '_');
    return new Registered(metric, name, scope, group.getAllVariables());
  }

  /** Empty for a histogram, and for a gauge that fails or has no finite numeric value. */
  OptionalDouble value() {
    try {
      double value = read();
      return Double.isFinite(value) ? OptionalDouble.of(value) : OptionalDouble.empty();
    } catch (RuntimeException | LinkageError ignored) {
      // A gauge is user code, and may be read while its operator opens or closes.
      return OptionalDouble.empty();
    }
  }

  private double read() {
    if (metric instanceof Counter counter) {
      return counter.getCount();
    }
    if (metric instanceof Meter meter) {
      return meter.getRate();
    }
    Object value = metric instanceof Gauge<?> gauge ? gauge.getValue() : null;
    if (value instanceof Boolean flag) {
      return flag ? 1 : 0;
    }
    return value instanceof Number number ? number.doubleValue() : Double.NaN;
  }
}
