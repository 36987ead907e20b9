package weir.host.observe;

import org.apache.flink.api.common.JobID;
import org.apache.flink.runtime.clusterframework.types.ResourceID;
import org.apache.flink.runtime.executiongraph.ExecutionAttemptID;
import org.apache.flink.runtime.metrics.groups.TaskManagerMetricGroup;
import org.apache.flink.runtime.metrics.groups.TaskMetricGroup;

/** The metrics of a subtask. They are exported until {@link #close}. */
public final class TaskMetrics implements AutoCloseable {
  private final Registry registry = Registry.open();
  private final TaskManagerMetricGroup root = root(registry);
  private final TaskMetricGroup group;

  private TaskMetrics(JobID job, String jobName, ExecutionAttemptID attempt, String vertexName) {
    group = root.addJob(job, jobName).addTask(attempt, vertexName);
  }

  public static TaskMetrics open(
      JobID job, String jobName, ExecutionAttemptID attempt, String vertexName) {
    return new TaskMetrics(job, jobName, attempt, vertexName);
  }

  static TaskManagerMetricGroup root(Registry registry) {
    return TaskManagerMetricGroup.createTaskManagerMetricGroup(
        registry, "localhost", new ResourceID("weir"));
  }

  /** The group for the task's {@code Environment}. */
  public TaskMetricGroup group() {
    return group;
  }

  /** Reads the gauges of the task's source connector. Thread-safe. */
  public SourceFigures source() {
    return SourceFigures.of(registry.metrics());
  }

  @Override
  public void close() {
    registry.close();
    root.close();
  }
}
