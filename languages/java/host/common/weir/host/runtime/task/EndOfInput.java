package weir.host.runtime.task;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import org.apache.flink.metrics.groups.OperatorIOMetricGroup;
import org.apache.flink.runtime.io.network.api.StopMode;
import org.apache.flink.runtime.io.network.api.writer.ResultPartitionWriter;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.runtime.tasks.OperatorChain;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;
import org.apache.flink.util.function.RunnableWithException;
import weir.host.table.LakeSinks;

/**
 * Ends the operators of a chain once, also across a restore.
 *
 * <p>Until {@link Closing}, a checkpoint may hold operators that have already emitted their final
 * output. Restored from it, they are opened as usual, which lets sinks commit. But {@code endInput}
 * and {@code finish} are only called again if there were new records.
 */
final class EndOfInput {
  private static final String SINK_OPERATORS = "org.apache.flink.streaming.runtime.operators.sink";

  /** The implementation of {@code endData} in Flink's StreamTask. */
  interface FlinkEnd {
    void endData(StopMode mode) throws Exception;
  }

  private final boolean endedBeforeRestore;
  private final LakeSinks lakes;
  private final BooleanSupplier isCutShort;
  private final RunnableWithException beforeEnd;
  private final RunnableWithException onDrained;
  private final List<Integer> postponedInputs = new ArrayList<>();
  private final CompletableFuture<Void> reached = new CompletableFuture<>();
  private volatile boolean drained;

  EndOfInput(
      boolean endedBeforeRestore,
      LakeSinks lakes,
      BooleanSupplier isCutShort,
      RunnableWithException beforeEnd,
      RunnableWithException onDrained) {
    this.lakes = lakes;
    this.isCutShort = isCutShort;
    this.beforeEnd = beforeEnd;
    this.endedBeforeRestore = endedBeforeRestore;
    this.onDrained = onDrained;
  }

  /** Completes once the operators have finished or were stopped. */
  CompletableFuture<Void> reached() {
    return reached;
  }

  /** Whether this attempt has processed all of the input. */
  boolean isDrained() {
    return drained;
  }

  /** Whether the operators are not told of the end, and emit their last output at a checkpoint. */
  boolean isHidden() {
    return lakes.hidesEnd();
  }

  /** Whether there may be more input after a restore. */
  boolean isCutShort() {
    return isCutShort.getAsBoolean();
  }

  /** Whether the operators have emitted their final output, in this attempt or an earlier one. */
  boolean isDone(OperatorChain<?, ?> chain) {
    return !isCutShort.getAsBoolean() && (drained || isRepeated(chain));
  }

  void endInput(OperatorChain<?, ?> chain, int input) throws Exception {
    beforeEnd.run();
    if (endedBeforeRestore) {
      postponedInputs.add(input);
    } else if (!isHidden()) {
      chain.endInput(input);
    }
  }

  /**
   * Ends or stops the operators.
   *
   * @param finalWatermark emits the maximum watermark from the chain's sources
   */
  void endData(HostedTask task, StopMode mode, FlinkEnd flink, RunnableWithException finalWatermark)
      throws Exception {
    OperatorChain<?, ?> chain = task.chain();
    if (mode == StopMode.NO_DRAIN) {
      flink.endData(mode);
    } else if (isRepeated(chain) || isHidden()) {
      finalWatermark.run();
      endCommitters(chain);
      flink.endData(StopMode.NO_DRAIN);
      for (ResultPartitionWriter writer : task.flink().getEnvironment().getAllWriters()) {
        writer.notifyEndOfData(StopMode.DRAIN);
      }
    } else {
      for (int input : postponedInputs) {
        chain.endInput(input);
      }
      flink.endData(mode);
    }
    if (mode == StopMode.DRAIN) {
      drained = true;
      onDrained.run();
    }
    reached.complete(null);
  }

  private boolean isRepeated(OperatorChain<?, ?> chain) {
    if (!endedBeforeRestore) {
      return false;
    }
    OperatorIOMetricGroup io = chain.getMainOperator().getMetricGroup().getIOMetricGroup();
    return io.getNumRecordsInCounter().getCount() + io.getNumRecordsOutCounter().getCount() == 0;
  }

  /** Some releases of Flink commit a sink's last output only if they have seen the end. */
  private static void endCommitters(OperatorChain<?, ?> chain) throws Exception {
    if (chain.isTaskDeployedAsFinished()) {
      return;
    }
    for (StreamOperatorWrapper<?, ?> operator : chain.getAllOperators()) {
      if (isCommitter(operator.getStreamOperator())) {
        operator.endOperatorInput(1);
      }
    }
  }

  /** Flink's committer classes are not public. */
  static boolean isCommitter(StreamOperator<?> operator) {
    Class<?> type = operator.getClass();
    return type.getPackageName().equals(SINK_OPERATORS) && type.getName().contains("Committer");
  }
}
