package weir.host.observe;

import org.apache.flink.api.common.JobID;
import org.apache.flink.metrics.groups.OperatorCoordinatorMetricGroup;
import org.apache.flink.runtime.jobgraph.JobVertexID;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.metrics.groups.InternalOperatorCoordinatorMetricGroup;
import org.apache.flink.runtime.metrics.groups.JobManagerMetricGroup;

/** The metrics of an operator coordinator. They are exported until {@link #close}. */
public final class CoordinatorMetrics implements AutoCloseable {
  private final Registry registry;
  private final JobManagerMetricGroup root;
  private final OperatorCoordinatorMetricGroup group;

  private CoordinatorMetrics(
      Registry registry, JobManagerMetricGroup root, OperatorCoordinatorMetricGroup group) {
    this.registry = registry;
    this.root = root;
    this.group = group;
  }

  public static CoordinatorMetrics open(
      JobID job,
      String jobName,
      JobVertexID vertex,
      String vertexName,
      OperatorID operator,
      String operatorName) {
    Registry registry = Registry.open();
    var root = JobManagerMetricGroup.createJobManagerMetricGroup(registry, "localhost");
    var parent =
        root.addJob(job, jobName).getOrAddOperator(vertex, vertexName, operator, operatorName);
    return new CoordinatorMetrics(
        registry, root, new InternalOperatorCoordinatorMetricGroup(parent));
  }

  public OperatorCoordinatorMetricGroup group() {
    return group;
  }

  @Override
  public void close() {
    registry.close();
    root.close();
  }
}
