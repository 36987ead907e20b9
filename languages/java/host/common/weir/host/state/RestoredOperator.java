package weir.host.state;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import java.util.function.IntFunction;
import org.apache.flink.runtime.checkpoint.FinishedOperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.OperatorState;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.RoundRobinOperatorStateRepartitioner;
import org.apache.flink.runtime.checkpoint.StateObjectCollection;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.OperatorStateHandle;
import org.apache.flink.runtime.state.StreamStateHandle;
import org.apache.flink.runtime.state.memory.ByteStreamStateHandle;
import org.apache.flink.util.function.FunctionWithException;

/** The state of all old subtasks of an operator, redistributed by Flink's rules. Thread-safe. */
public final class RestoredOperator {
  private final int oldParallelism;
  private final FunctionWithException<Integer, StateBlob, IOException> oldSubtasks;

  private RestoredOperator(
      int oldParallelism, FunctionWithException<Integer, StateBlob, IOException> oldSubtasks) {
    this.oldParallelism = oldParallelism;
    this.oldSubtasks = oldSubtasks;
  }

  /** {@code blobs} gives an old subtask's blob: null or empty if it had none. Called repeatedly. */
  public static RestoredOperator fromBlobs(int oldParallelism, IntFunction<byte[]> blobs) {
    return new RestoredOperator(
        oldParallelism, index -> StateBlob.decode(() -> blobs.apply(index)));
  }

  static RestoredOperator fromSavepoint(OperatorState operator) {
    ByteStreamStateHandle coordinator = operator.getCoordinatorState();
    OperatorSubtaskState missing =
        operator.isFullyFinished() ? FinishedOperatorSubtaskState.INSTANCE : StateBlob.noState();
    return new RestoredOperator(
        operator.getParallelism(),
        index ->
            new StateBlob(
                operator.getSubtaskStates().getOrDefault(index, missing),
                coordinator == null ? null : coordinator.getData()));
  }

  /** The state of a new subtask. */
  public OperatorSubtaskState subtaskState(int index, int parallelism, int maxParallelism)
      throws IOException {
    // Even at the same parallelism, any old subtask may have union state.
    List<OperatorSubtaskState> old = new ArrayList<>();
    for (int i = 0; i < oldParallelism; i++) {
      old.add(oldSubtasks.apply(i).state());
    }
    KeyGroupRange keyGroups =
        KeyGroupRangeAssignment.computeKeyGroupRangeForOperatorIndex(
            maxParallelism, parallelism, index);
    return OperatorSubtaskState.builder()
        .setManagedOperatorState(
            repartition(old, OperatorSubtaskState::getManagedOperatorState, index, parallelism))
        .setRawOperatorState(
            repartition(old, OperatorSubtaskState::getRawOperatorState, index, parallelism))
        .setManagedKeyedState(intersect(old, OperatorSubtaskState::getManagedKeyedState, keyGroups))
        .setRawKeyedState(intersect(old, OperatorSubtaskState::getRawKeyedState, keyGroups))
        .build();
  }

  /** Returns null if there is none. */
  public byte[] coordinatorState() throws IOException {
    return oldParallelism == 0 ? null : oldSubtasks.apply(0).coordinator();
  }

  /** Whether a key, namespace or value of any of its states is serialized with Kryo. */
  public boolean usesKryo() throws IOException {
    for (int i = 0; i < oldParallelism; i++) {
      if (KryoState.isIn(oldSubtasks.apply(i).state())) {
        return true;
      }
    }
    return false;
  }

  /** Whether the operator had finished in all of its subtasks, and left no state. */
  public boolean isFinished() throws IOException {
    for (int i = 0; i < oldParallelism; i++) {
      if (!oldSubtasks.apply(i).state().isFinished()) {
        return false;
      }
    }
    return oldParallelism > 0;
  }

  private static StateObjectCollection<OperatorStateHandle> repartition(
      List<OperatorSubtaskState> old,
      Function<OperatorSubtaskState, Collection<OperatorStateHandle>> part,
      int index,
      int parallelism) {
    List<List<OperatorStateHandle>> before = new ArrayList<>();
    Map<StreamStateHandle, Integer> order = new IdentityHashMap<>();
    for (OperatorSubtaskState subtask : old) {
      before.add(new ArrayList<>(part.apply(subtask)));
      part.apply(subtask).forEach(each -> order.put(each.getDelegateStateHandle(), order.size()));
    }
    List<OperatorStateHandle> own =
        RoundRobinOperatorStateRepartitioner.INSTANCE
            .repartitionState(before, before.size(), parallelism)
            .get(index);
    // The repartitioner's order depends on hash codes.
    own.sort(Comparator.comparing(handle -> order.get(handle.getDelegateStateHandle())));
    return new StateObjectCollection<>(own);
  }

  private static StateObjectCollection<KeyedStateHandle> intersect(
      List<OperatorSubtaskState> old,
      Function<OperatorSubtaskState, Collection<KeyedStateHandle>> part,
      KeyGroupRange keyGroups) {
    return new StateObjectCollection<>(
        old.stream()
            .flatMap(subtask -> part.apply(subtask).stream())
            .map(handle -> handle.getIntersection(keyGroups))
            .filter(Objects::nonNull)
            .toList());
  }
}
