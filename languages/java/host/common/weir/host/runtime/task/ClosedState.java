package weir.host.runtime.task;

import java.io.IOException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.runtime.checkpoint.FinishedOperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.TaskStateSnapshot;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.OperatorStateHandle;
import org.apache.flink.runtime.state.StateUtil;
import weir.host.runtime.job.Restore;
import weir.host.runtime.job.Vertex;
import weir.host.runtime.protocol.AttemptSpec;
import weir.host.state.RestoredOperator;

/**
 * What a subtask's snapshots still have after its operators were closed. A restore opens them again
 * if other subtasks of the vertex were running. A SourceFunction without its state would then
 * repeat its output, and union state would lack a part. Thread-safe.
 */
final class ClosedState {
  private final Vertex vertex;
  private final Map<OperatorID, OperatorSubtaskState> states = new ConcurrentHashMap<>();
  private final Map<OperatorID, byte[]> coordinators = new ConcurrentHashMap<>();

  ClosedState(Vertex vertex) {
    this.vertex = vertex;
  }

  /** For a finished vertex. Its coordinators keep their state, so an update cannot lose it. */
  void keepRestored(Restore restore, int subtask) throws IOException {
    for (AttemptSpec.Operator operator : vertex.operators()) {
      RestoredOperator restored = restore.of(vertex, operator.id()).orElseThrow();
      byte[] coordinator = subtask == 0 ? restored.coordinatorState() : null;
      if (restored.isFinished()) {
        states.put(operator.id(), FinishedOperatorSubtaskState.INSTANCE);
      } else if (coordinator != null) {
        coordinators.put(operator.id(), coordinator);
      }
    }
  }

  /** Moves what is needed out of a snapshot that follows the end, and returns the rest. */
  TaskStateSnapshot keep(TaskStateSnapshot snapshot) {
    TaskStateSnapshot rest = new TaskStateSnapshot();
    for (Map.Entry<OperatorID, OperatorSubtaskState> entry : snapshot.getSubtaskStateMappings()) {
      OperatorSubtaskState state = entry.getValue();
      if (isSourceFunction(entry.getKey()) || hasUnionState(state)) {
        OperatorSubtaskState withoutKeyed =
            OperatorSubtaskState.builder()
                .setManagedOperatorState(state.getManagedOperatorState())
                .setRawOperatorState(state.getRawOperatorState())
                .build();
        StateUtil.discardStateObjectQuietly(states.put(entry.getKey(), withoutKeyed));
      } else {
        rest.putSubtaskStateByOperatorID(entry.getKey(), state);
      }
    }
    return rest;
  }

  /** Returns null if there is none. */
  OperatorSubtaskState of(OperatorID operator) {
    return states.get(operator);
  }

  /** Returns null if there is none. */
  byte[] ofCoordinator(OperatorID operator) {
    return coordinators.get(operator);
  }

  private boolean isSourceFunction(OperatorID operator) {
    return vertex.hasSourceFunction() && vertex.operators().get(0).id().equals(operator);
  }

  private static boolean hasUnionState(OperatorSubtaskState state) {
    return state.getManagedOperatorState().stream()
        .flatMap(handle -> handle.getStateNameToPartitionOffsets().values().stream())
        .anyMatch(meta -> meta.getDistributionMode() == OperatorStateHandle.Mode.UNION);
  }
}
