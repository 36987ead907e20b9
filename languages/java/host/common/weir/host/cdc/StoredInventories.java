package weir.host.cdc;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.typeutils.base.StringSerializer;
import org.apache.flink.core.fs.CloseableRegistry;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.DefaultOperatorStateBackend;
import org.apache.flink.runtime.state.DefaultOperatorStateBackendBuilder;
import org.apache.flink.runtime.state.OperatorStateBackend;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.runtime.tasks.OperatorChain;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;
import weir.host.state.RestoredOperator;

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
  public void restore(
      OperatorChain<?, ?> chain, Function<OperatorID, Optional<RestoredOperator>> restored)
      throws Exception {
    for (StreamOperatorWrapper<?, ?> wrapper : chain.getAllOperators()) {
      if (wrapper.getStreamOperator() instanceof AbstractStreamOperator<?> operator
          && monitor.sources().containsKey(operator.getOperatorID())) {
        restore(operator, restored.apply(operator.getOperatorID()));
      }
    }
  }

  private void restore(AbstractStreamOperator<?> operator, Optional<RestoredOperator> restored)
      throws Exception {
    OperatorStateBackend backend = operator.getOperatorStateBackend();
    Optional<TableWatch> watch = monitor.watch(operator.getOperatorID());
    if (watch.isPresent()) {
      watch
          .get()
          .start(
              () -> restored.isPresent() ? ofAllSubtasks(operator, restored.get()) : List.of(),
              restored.isPresent());
      sources.add(new Source(watch.get(), backend.getListState(descriptor())));
    } else if (restored.isPresent()
        && monitor.sources().get(operator.getOperatorID()).settings().isTable()) {
      // The user has accepted the loss, also for a later run that is checked again.
      backend.getListState(descriptor()).update(List.of(Inventory.EMPTY.toJson()));
    }
  }

  /**
   * Any subtask may be the next to read the log. Union state would multiply at each restore on
   * Flink, and would keep the last inventory of a closed subtask forever.
   */
  private static List<String> ofAllSubtasks(
      AbstractStreamOperator<?> operator, RestoredOperator restored) throws Exception {
    try (CloseableRegistry streams = new CloseableRegistry();
        DefaultOperatorStateBackend all =
            new DefaultOperatorStateBackendBuilder(
                    operator.getUserCodeClassloader(),
                    operator.getExecutionConfig(),
                    false,
                    restored.subtaskState(0, 1, 1).getManagedOperatorState(),
                    streams)
                .build()) {
      List<String> inventories = new ArrayList<>();
      all.getListState(descriptor()).get().forEach(inventories::add);
      return inventories;
    }
  }

  private static ListStateDescriptor<String> descriptor() {
    return new ListStateDescriptor<>(STATE, StringSerializer.INSTANCE);
  }

  public void beforeSnapshot() throws Exception {
    for (Source source : sources) {
      source.state().update(List.of(source.watch().current().toJson()));
    }
  }
}
