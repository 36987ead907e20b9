package weir.host.runtime.job;

import java.io.IOException;
import java.util.List;
import java.util.Optional;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.runtime.jobgraph.DistributionPattern;
import org.apache.flink.runtime.jobgraph.JobEdge;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.util.StateMigrationException;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages;
import weir.host.bridge.Messages.Report;
import weir.host.bridge.Messages.RestoredState;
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
    Optional<String> path = spec.flinkSavepoint().map(Messages.FlinkSavepoint::path);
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
            job.spec().flinkSavepoint().orElseThrow().allowNonRestoredState(),
            vertex -> job.vertex(vertex).maxParallelism());
      }
    } catch (SavepointException cause) {
      throw new SuppressRestartsException(cause);
    }
    for (Vertex vertex : job.vertices()) {
      refuseNewInput(job, vertex);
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
    for (AttemptSpec.Operator operator : vertex.operators()) {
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
        id -> vertex.operators().stream().anyMatch(op -> of(vertex, op.id()).isPresent()));
  }

  public Optional<RestoredOperator> of(Vertex vertex, OperatorID operator) {
    if (savepoint != null) {
      return vertex.plan().getOperatorIDs().stream()
          .filter(ids -> ids.getGeneratedOperatorID().equals(operator))
          .findAny()
          .flatMap(savepoint::operator);
    }
    return vertex.operators().stream()
        .filter(spec -> spec.id().equals(operator) && spec.restoredParallelism() > 0)
        .findAny()
        .map(spec ->
            RestoredOperator.fromBlobs(
                spec.restoredParallelism(), subtask -> blob(operator, subtask)));
  }

  /**
   * Whether the subtask had processed the end of its input before the snapshot. After a rescale,
   * that is only known if all subtasks had.
   */
  public boolean hasEnded(Vertex vertex, int subtask) {
    return vertex.operators().stream()
        .allMatch(operator ->
            operator.restoredParallelism() == vertex.parallelism()
                ? operator.restoredFinished().contains(subtask)
                : hasEnded(operator));
  }

  /** Whether the head of the chain had ended in all subtasks. */
  public boolean hasHeadEnded(Vertex vertex) {
    return hasEnded(vertex.operators().get(0));
  }

  /** Whether all subtasks had closed their operators, which are then never opened again. */
  public boolean isFinished(Vertex vertex) throws IOException {
    int finished = 0;
    for (AttemptSpec.Operator operator : vertex.operators()) {
      finished += isFinished(vertex, operator) ? 1 : 0;
    }
    if (finished > 0 && finished < vertex.operators().size()) {
      throw cannotRestore(
          vertex,
          "it chains operators that had finished with operators that had not. To run them all"
              + " again");
    }
    return finished > 0;
  }

  private boolean isFinished(Vertex vertex, AttemptSpec.Operator operator) throws IOException {
    if (savepoint == null && !hasEnded(operator)) {
      return false;
    }
    Optional<RestoredOperator> restored = of(vertex, operator.id());
    return restored.isPresent()
        && ((savepoint == null
                && operator.restoredClosed().size() == operator.restoredParallelism())
            || restored.get().isFinished());
  }

  /** A subtask that was closed has given up its state, so it must not get new input. */
  private void refuseNewInput(Job job, Vertex vertex) throws IOException {
    boolean finished = isFinished(vertex);
    boolean partly = !vertex.operators().get(0).restoredClosed().isEmpty();
    for (JobEdge edge : vertex.plan().getInputs()) {
      Vertex input = job.find(edge.getSource().getProducer()).orElse(null);
      if (input == null) {
        // A vertex with a native input is never stored as finished.
        continue;
      }
      boolean reachesAll = edge.getDistributionPattern() == DistributionPattern.ALL_TO_ALL;
      if ((finished || (partly && reachesAll))
          && !isFinished(input)
          && !input.operators().stream().allMatch(Restore::hasEnded)) {
        throw cannotRestore(
            vertex,
            "it had finished, but its input '%s' had not. To run it again"
                .formatted(input.plan().getName()));
      }
    }
  }

  private static SuppressRestartsException cannotRestore(Vertex vertex, String reason) {
    return new SuppressRestartsException(
        new IOException(
            ("Cannot restore '%s': %s, give the finished operators new uid()s and pass"
                    + " --allow-non-restored-state.")
                .formatted(vertex.plan().getName(), reason)));
  }

  private static boolean hasEnded(AttemptSpec.Operator operator) {
    return operator.restoredParallelism() > 0
        && operator.restoredFinished().size() == operator.restoredParallelism();
  }

  private byte[] blob(OperatorID operator, int subtask) {
    var part = new RestoredState().operator(operator.toHexString()).subtask(subtask);
    List<byte[]> payloads = endpoint.call(new Report().restoredState(part)).payloads();
    return payloads.isEmpty() ? null : payloads.get(0);
  }
}
