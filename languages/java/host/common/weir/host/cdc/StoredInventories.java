package weir.host.cdc;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.typeutils.base.StringSerializer;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.OperatorStateBackend;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.runtime.tasks.OperatorChain;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;

/**
 * Keeps the inventory of each source of a subtask in the state of its operator, so that a restore
 * notices what was dropped or truncated in the meantime. Called on the mailbox thread.
 */
public final class StoredInventories {
  private static final String STATE = "weir-cdc-inventory";

  private record Source(TableWatch watch, ListState<String> state) {}

  private final CdcMonitor monitor;
  private final List<Source> sources = new ArrayList<>();

  public StoredInventories(CdcMonitor monitor) {
    this.monitor = monitor;
  }

  /** Follows the restore of the operators. */
  public void restore(OperatorChain<?, ?> chain, Predicate<OperatorID> isRestored)
      throws Exception {
    for (StreamOperatorWrapper<?, ?> wrapper : chain.getAllOperators()) {
      if (wrapper.getStreamOperator() instanceof AbstractStreamOperator<?> operator
          && monitor.sources().containsKey(operator.getOperatorID())) {
        OperatorID id = operator.getOperatorID();
        restore(operator.getOperatorStateBackend(), id, isRestored.test(id));
      }
    }
  }

  /** The state is a union, because any subtask may be the next to read the log. */
  private void restore(OperatorStateBackend backend, OperatorID operator, boolean isRestored)
      throws Exception {
    ListStateDescriptor<String> descriptor =
        new ListStateDescriptor<>(STATE, StringSerializer.INSTANCE);
    Optional<TableWatch> watch = monitor.watch(operator);
    if (watch.isPresent()) {
      ListState<String> state = backend.getUnionListState(descriptor);
      watch.get().start(state.get(), isRestored);
      sources.add(new Source(watch.get(), state));
    } else if (isRestored && monitor.sources().get(operator).settings().isTable()) {
      // The user has accepted the loss, also for a later run that is checked again.
      backend.getUnionListState(descriptor).update(List.of(Inventory.EMPTY.toJson()));
    }
  }

  public void beforeSnapshot() throws Exception {
    for (Source source : sources) {
      source.state().update(List.of(source.watch().current().toJson()));
    }
  }
}
