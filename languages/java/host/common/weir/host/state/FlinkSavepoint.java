package weir.host.state;

import java.io.BufferedInputStream;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.TreeSet;
import java.util.function.ToIntFunction;
import org.apache.flink.runtime.OperatorIDPair;
import org.apache.flink.runtime.checkpoint.CheckpointProperties;
import org.apache.flink.runtime.checkpoint.Checkpoints;
import org.apache.flink.runtime.checkpoint.OperatorState;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.metadata.CheckpointMetadata;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.CompletedCheckpointStorageLocation;
import org.apache.flink.runtime.state.IncrementalKeyedStateHandle;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.SavepointKeyedStateHandle;
import org.apache.flink.runtime.state.filesystem.AbstractFsCheckpointStorageAccess;
import org.apache.flink.util.function.BiConsumerWithException;

/** The metadata of a canonical savepoint that Flink has written. Weir never modifies its files. */
public final class FlinkSavepoint {
  private static final String TAKE_CANONICAL =
      "Weir reads only canonical savepoints. Take one with 'flink stop --type canonical' or "
          + "'flink savepoint --type canonical'.";

  /** Flink 2.0 introduced this version of the metadata format. */
  private static final int FIRST_VERSION_OF_FLINK_2 = 5;

  private final String path;
  private final int version;
  private final CheckpointMetadata metadata;
  private final Map<OperatorID, OperatorState> operators = new HashMap<>();

  private FlinkSavepoint(String path, int version, CheckpointMetadata metadata) {
    this.path = path;
    this.version = version;
    this.metadata = metadata;
    metadata.getOperatorStates().forEach(state -> operators.put(state.getOperatorID(), state));
  }

  /** {@code path} is the savepoint's directory or its {@code _metadata} file. */
  public static FlinkSavepoint load(String path, ClassLoader userCode) throws SavepointException {
    try {
      CompletedCheckpointStorageLocation location =
          AbstractFsCheckpointStorageAccess.resolveCheckpointPointer(path);
      String directory = location.getExternalPointer();
      try (DataInputStream in =
          new DataInputStream(
              new BufferedInputStream(location.getMetadataHandle().openInputStream()))) {
        // The version follows the magic number.
        in.mark(Long.BYTES);
        int version = (int) in.readLong();
        in.reset();
        return new FlinkSavepoint(
            directory, version, Checkpoints.loadCheckpointMetadata(in, userCode, directory));
      }
    } catch (EOFException cause) {
      throw unreadable(path, "its _metadata file is truncated.", cause);
    } catch (IOException | RuntimeException cause) {
      throw unreadable(path, String.valueOf(cause.getMessage()), cause);
    }
  }

  /** The URL of the savepoint's directory. */
  public String path() {
    return path;
  }

  public boolean isFromFlink1() {
    return version < FIRST_VERSION_OF_FLINK_2;
  }

  public long checkpointId() {
    return metadata.getCheckpointId();
  }

  /** As in Flink, the ID from {@code setUidHash} is preferred if the savepoint has it. */
  public Optional<RestoredOperator> operator(OperatorIDPair ids) {
    return find(ids).map(RestoredOperator::fromSavepoint);
  }

  /**
   * Checks that the job can start from this savepoint, and gives each vertex with keyed state the
   * maximum parallelism of that state.
   */
  public void applyTo(JobGraph graph, boolean allowNonRestoredState) throws SavepointException {
    match(graph, allowNonRestoredState, this::adoptMaxParallelism);
  }

  /** As {@link #applyTo}, for a job whose maximum parallelisms are already decided. */
  public void check(
      JobGraph graph, boolean allowNonRestoredState, ToIntFunction<JobVertex> maxParallelism)
      throws SavepointException {
    match(
        graph,
        allowNonRestoredState,
        (vertex, stored) -> checkMaxParallelism(vertex, stored, maxParallelism.applyAsInt(vertex)));
  }

  /** Calls {@code keyed} with the maximum parallelism of each operator that has keyed state. */
  private void match(
      JobGraph graph,
      boolean allowNonRestoredState,
      BiConsumerWithException<JobVertex, Integer, SavepointException> keyed)
      throws SavepointException {
    Map<OperatorID, OperatorState> unmapped = new HashMap<>(operators);
    for (JobVertex vertex : graph.getVertices()) {
      for (OperatorIDPair ids : vertex.getOperatorIDs()) {
        OperatorState operator = find(ids).orElse(null);
        if (operator != null) {
          unmapped.remove(operator.getOperatorID());
          checkFormat(operator);
          if (operator.getStates().stream().anyMatch(FlinkSavepoint::hasKeyedState)) {
            keyed.accept(vertex, operator.getMaxParallelism());
          }
        }
      }
    }
    if (!allowNonRestoredState) {
      checkAllRestored(unmapped);
    }
  }

  private Optional<OperatorState> find(OperatorIDPair ids) {
    return ids.getUserDefinedOperatorID()
        .map(operators::get)
        .or(() -> Optional.ofNullable(operators.get(ids.getGeneratedOperatorID())));
  }

  private void checkFormat(OperatorState operator) throws SavepointException {
    for (OperatorSubtaskState subtask : operator.getStates()) {
      if (subtask.getInputChannelState().hasState()
          || subtask.getResultSubpartitionState().hasState()) {
        throw refusal("it is an unaligned checkpoint with in-flight records. " + TAKE_CANONICAL);
      }
      for (KeyedStateHandle handle : subtask.getManagedKeyedState()) {
        if (!(handle instanceof SavepointKeyedStateHandle)) {
          throw refusal("it is " + describeFormat(handle) + ". " + TAKE_CANONICAL);
        }
      }
    }
  }

  private String describeFormat(KeyedStateHandle handle) {
    CheckpointProperties properties = metadata.getCheckpointProperties();
    if (properties == null) {
      return "in a state backend's own format";
    }
    if (properties.isSavepoint()) {
      return "a savepoint in the native format";
    }
    return handle instanceof IncrementalKeyedStateHandle
        ? "an incremental checkpoint"
        : "a checkpoint";
  }

  private static boolean hasKeyedState(OperatorSubtaskState subtask) {
    return subtask.getManagedKeyedState().hasState() || subtask.getRawKeyedState().hasState();
  }

  private void checkMaxParallelism(JobVertex vertex, int stored, int configured)
      throws SavepointException {
    if (configured != stored) {
      throw refusal(
          ("the keyed state of '%s' has a maximum parallelism of %d, but the program has %d. "
                  + "The maximum parallelism cannot change; set pipeline.max-parallelism to %d.")
              .formatted(vertex.getName(), stored, configured, stored));
    }
  }

  private void adoptMaxParallelism(JobVertex vertex, int stored) throws SavepointException {
    if (vertex.getMaxParallelism() != JobVertex.MAX_PARALLELISM_DEFAULT) {
      checkMaxParallelism(vertex, stored, vertex.getMaxParallelism());
    }
    if (vertex.getParallelism() > stored) {
      throw refusal(
          ("the parallelism %d of '%s' is above the maximum parallelism of its keyed state. "
                  + "Use a parallelism of at most %d.")
              .formatted(vertex.getParallelism(), vertex.getName(), stored));
    }
    vertex.setMaxParallelism(stored);
  }

  private void checkAllRestored(Map<OperatorID, OperatorState> unmapped) throws SavepointException {
    TreeSet<String> lost = new TreeSet<>();
    for (OperatorState operator : unmapped.values()) {
      if (operator.getCoordinatorState() != null
          || operator.getStates().stream().anyMatch(OperatorSubtaskState::hasState)) {
        lost.add(SavepointOperators.describe(operator));
      }
    }
    metadata.getMasterStates().forEach(hook -> lost.add("master hook '" + hook.name() + "'"));
    if (!lost.isEmpty()) {
      throw refusal(
          ("it has state that the program does not restore: %s. Give the operators the uid() that "
                  + "they had, or pass --allow-non-restored-state to discard this state.")
              .formatted(String.join(", ", lost)));
    }
  }

  private SavepointException refusal(String reason) {
    return new SavepointException(path, reason);
  }

  private static SavepointException unreadable(String path, String reason, Exception cause) {
    SavepointException error = new SavepointException(path, reason);
    error.initCause(cause);
    return error;
  }
}
