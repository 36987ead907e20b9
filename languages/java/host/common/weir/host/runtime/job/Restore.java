package weir.host.runtime.job;

import java.io.IOException;
import java.util.List;
import java.util.Optional;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.util.StateMigrationException;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Frame;
import weir.host.library.RuntimeLibrary;
import weir.host.runtime.protocol.AttemptSpec;
import weir.host.state.FlinkSavepoint;
import weir.host.state.RestoredOperator;
import weir.host.state.SavepointException;

/** The snapshot that an attempt starts from: one of Weir's, a savepoint of Flink, or none. */
public final class Restore {
  private final Endpoint endpoint;
  private final FlinkSavepoint savepoint;
  private final Optional<Long> checkpoint;

  public Restore(AttemptSpec spec, ClassLoader loader) throws IOException {
    endpoint = spec.endpoint();
    Optional<String> path = spec.flinkSavepoint();
    savepoint = path.isPresent() ? FlinkSavepoint.load(path.get(), loader) : null;
    checkpoint =
        savepoint == null ? spec.restoredCheckpoint() : Optional.of(savepoint.checkpointId());
  }

  /** Refuses state that does not fit the job. No client has checked an application's savepoint. */
  public void check(Job job) throws IOException {
    try {
      if (savepoint != null) {
        savepoint.check(
            job.graph(),
            job.spec().allowNonRestoredState(),
            vertex -> job.vertex(vertex).maxParallelism());
      }
    } catch (SavepointException cause) {
      throw new SuppressRestartsException(cause);
    }
    boolean fromFlink1 =
        savepoint == null
            ? job.spec().restoredFlinkVersion().filter(Restore::isFlink1).isPresent()
            : savepoint.isFromFlink1();
    if (fromFlink1 && !isFlink1(RuntimeLibrary.line())) {
      for (Vertex vertex : job.vertices()) {
        refuseKryo(vertex);
      }
    }
  }

  private static boolean isFlink1(String version) {
    return version.startsWith("1.");
  }

  private void refuseKryo(Vertex vertex) throws IOException {
    for (AttemptSpec.Operator operator : vertex.spec().operators()) {
      Optional<RestoredOperator> restored = of(vertex, operator.id());
      if (restored.isPresent() && restored.get().usesKryo()) {
        throw new SuppressRestartsException(
            new StateMigrationException(
                ("The operator %s in '%s' has state that Flink 1 serialized with Kryo, which Flink"
                        + " 2 cannot read. Stay on Flink 1.20, or discard this state: give the"
                        + " operator a new uid() and pass --allow-non-restored-state.")
                    .formatted(operator.id(), vertex.plan().getName())));
      }
    }
  }

  /** The restored checkpoint. As in Flink, a vertex with no operator in it counts as new. */
  public Optional<Long> checkpointOf(Vertex vertex) {
    return checkpoint.filter(
        id -> vertex.spec().operators().stream().anyMatch(op -> of(vertex, op.id()).isPresent()));
  }

  public Optional<RestoredOperator> of(Vertex vertex, OperatorID operator) {
    if (savepoint != null) {
      return vertex.plan().getOperatorIDs().stream()
          .filter(ids -> ids.getGeneratedOperatorID().equals(operator))
          .findAny()
          .flatMap(savepoint::operator);
    }
    return vertex.spec().operators().stream()
        .filter(spec -> spec.id().equals(operator) && spec.restoredParallelism() > 0)
        .findAny()
        .map(
            spec ->
                RestoredOperator.fromBlobs(
                    spec.restoredParallelism(), subtask -> blob(operator, subtask)));
  }

  /**
   * Whether the subtask had processed the end of its input before the snapshot. After a rescale,
   * that is only known if all subtasks had.
   */
  public boolean hasEnded(Vertex vertex, int subtask) {
    return vertex.spec().operators().stream()
        .allMatch(
            operator ->
                operator.restoredParallelism() == vertex.parallelism()
                    ? operator.restoredFinished().contains(subtask)
                    : hasEnded(operator));
  }

  /**
   * Whether Flink had closed the vertex and discarded its state before it wrote the savepoint that
   * this job descends from. Such operators are never opened again.
   */
  public boolean isFinished(Vertex vertex) throws IOException {
    int finished = 0;
    for (AttemptSpec.Operator operator : vertex.spec().operators()) {
      if (savepoint != null || hasEnded(operator)) {
        Optional<RestoredOperator> restored = of(vertex, operator.id());
        finished += restored.isPresent() && restored.get().isFinished() ? 1 : 0;
      }
    }
    if (finished > 0 && finished < vertex.spec().operators().size()) {
      throw new SuppressRestartsException(
          new IOException(
              "Cannot restore '%s': it chains operators that had finished with operators that had not. Separate them with disableChaining()."
                  .formatted(vertex.plan().getName())));
    }
    return finished > 0;
  }

  private static boolean hasEnded(AttemptSpec.Operator operator) {
    return operator.restoredParallelism() > 0
        && operator.restoredFinished().size() == operator.restoredParallelism();
  }

  private byte[] blob(OperatorID operator, int subtask) {
    ObjectNode request =
        Frame.header("restored_state")
            .put("operator", operator.toHexString())
            .put("subtask", subtask);
    List<byte[]> payloads = endpoint.call(request).payloads();
    return payloads.isEmpty() ? null : payloads.get(0);
  }
}
