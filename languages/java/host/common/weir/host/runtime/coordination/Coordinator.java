package weir.host.runtime.coordination;

import java.io.IOException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import org.apache.flink.api.common.JobID;
import org.apache.flink.metrics.groups.OperatorCoordinatorMetricGroup;
import org.apache.flink.runtime.checkpoint.CheckpointCoordinator;
import org.apache.flink.runtime.executiongraph.ExecutionAttemptID;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.messages.Acknowledge;
import org.apache.flink.runtime.operators.coordination.CoordinationRequest;
import org.apache.flink.runtime.operators.coordination.CoordinationRequestHandler;
import org.apache.flink.runtime.operators.coordination.CoordinationResponse;
import org.apache.flink.runtime.operators.coordination.CoordinatorStore;
import org.apache.flink.runtime.operators.coordination.OperatorCoordinator;
import org.apache.flink.runtime.operators.coordination.OperatorEvent;
import org.apache.flink.util.SerializedValue;
import weir.host.observe.CoordinatorMetrics;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Vertex;
import weir.host.runtime.protocol.Reports;
import weir.host.state.RestoredOperator;

/** One of Flink's operator coordinators, such as the split enumerator of a source. */
final class Coordinator implements OperatorCoordinator.Context {
  private final Job job;
  private final Vertex vertex;
  private final OperatorID operator;
  private final Peers peers;
  private final CoordinatorStore store;
  private final Consumer<Throwable> onFailure;
  private final CoordinatorMetrics metrics;
  private OperatorCoordinator flink;

  Coordinator(
      Job job,
      Vertex vertex,
      OperatorID operator,
      Peers peers,
      CoordinatorStore store,
      Consumer<Throwable> onFailure) {
    this.job = job;
    this.vertex = vertex;
    this.operator = operator;
    this.peers = peers;
    this.store = store;
    this.onFailure = onFailure;
    JobVertex plan = vertex.plan();
    metrics =
        CoordinatorMetrics.open(
            job.id(), job.spec().jobName(), plan.getID(), plan.getName(), operator, plan.getName());
  }

  void start(OperatorCoordinator.Provider provider) throws Exception {
    flink = provider.create(this);
    Optional<RestoredOperator> restored = job.restore().of(vertex, operator);
    byte[] state = restored.isPresent() ? restored.get().coordinatorState() : null;
    if (state != null) {
      flink.resetToCheckpoint(job.restore().checkpointOf(vertex).orElseThrow(), state);
    }
    flink.start();
    // A subtask queues its events until it is running.
    for (int subtask = 0; subtask < vertex.parallelism(); subtask++) {
      flink.executionAttemptReady(subtask, job.spec().attemptNumber(), new Gateway(subtask));
    }
  }

  OperatorCoordinator flink() {
    return flink;
  }

  void checkpoint(long id) throws Exception {
    CompletableFuture<byte[]> snapshot = new CompletableFuture<>();
    // This runs on the thread that completes the snapshot, before that can send another event.
    snapshot.whenComplete((state, cause) -> {
      if (cause == null) {
        sendMarkers(id, state);
      } else {
        Reports.decline(job.spec().endpoint(), id, cause);
      }
    });
    flink.checkpointCoordinator(id, snapshot);
  }

  void receive(int subtask, OperatorEvent event) throws Exception {
    flink.handleEventFromOperator(subtask, job.spec().attemptNumber(), event);
  }

  CompletableFuture<CoordinationResponse> answer(CoordinationRequest request) {
    if (flink instanceof CoordinationRequestHandler handler) {
      return handler.handleCoordinationRequest(request);
    }
    throw new IllegalArgumentException(
        "The coordinator of the operator " + operator + " does not handle requests.");
  }

  void close() throws Exception {
    try {
      if (flink != null) {
        flink.close();
      }
    } finally {
      metrics.close();
    }
  }

  private void sendMarkers(long checkpoint, byte[] state) {
    try {
      for (int subtask = 0; subtask < vertex.parallelism(); subtask++) {
        byte[] stored = subtask == 0 ? state : null;
        peers.toOperator(new Message.Marker(vertex.id(), subtask, operator, checkpoint, stored));
      }
    } catch (RuntimeException cause) {
      failJob(cause);
    }
  }

  /** Part of the interface from Flink 2.0. */
  public JobID getJobID() {
    return job.id();
  }

  @Override
  public OperatorID getOperatorId() {
    return operator;
  }

  @Override
  public OperatorCoordinatorMetricGroup metricGroup() {
    return metrics.group();
  }

  @Override
  public void failJob(Throwable cause) {
    onFailure.accept(cause);
  }

  @Override
  public int currentParallelism() {
    return vertex.parallelism();
  }

  @Override
  public ClassLoader getUserCodeClassloader() {
    return job.loader();
  }

  @Override
  public CoordinatorStore getCoordinatorStore() {
    return store;
  }

  @Override
  public boolean isConcurrentExecutionAttemptsSupported() {
    return false;
  }

  @Override
  public CheckpointCoordinator getCheckpointCoordinator() {
    return null;
  }

  private final class Gateway implements OperatorCoordinator.SubtaskGateway {
    private final int subtask;

    Gateway(int subtask) {
      this.subtask = subtask;
    }

    /** The event is acknowledged at once, because the attempt fails if it is lost. */
    @Override
    public CompletableFuture<Acknowledge> sendEvent(OperatorEvent event) {
      try {
        peers.toOperator(
            new Message.Event(vertex.id(), subtask, operator, new SerializedValue<>(event)));
        return CompletableFuture.completedFuture(Acknowledge.get());
      } catch (IOException | RuntimeException cause) {
        failJob(cause);
        return CompletableFuture.failedFuture(cause);
      }
    }

    @Override
    public ExecutionAttemptID getExecution() {
      return job.execution(vertex, subtask);
    }

    @Override
    public int getSubtask() {
      return subtask;
    }
  }
}
