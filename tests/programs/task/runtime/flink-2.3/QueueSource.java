import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.source.legacy.RichParallelSourceFunction;

/** Subtask 1 emits the numbers up to {@link #LAST} and returns. Subtask 0 never returns. */
@SuppressWarnings("deprecation")
final class QueueSource extends RichParallelSourceFunction<Long> implements CheckpointedFunction {
  private static final long serialVersionUID = 1L;
  static final AtomicInteger LAST = new AtomicInteger();
  static final Queue<Long> EMITTED = new ConcurrentLinkedQueue<>();

  private transient ListState<Long> state;
  private long position;
  private volatile boolean cancelled;

  static DataStream<Long> addTo(StreamExecutionEnvironment env) {
    return env.addSource(new QueueSource()).setParallelism(2);
  }

  @Override
  public void run(SourceContext<Long> context) throws InterruptedException {
    while (getRuntimeContext().getTaskInfo().getIndexOfThisSubtask() == 0 && !cancelled) {
      Thread.sleep(10);
    }
    synchronized (context.getCheckpointLock()) {
      while (!cancelled && position < LAST.get()) {
        context.collect(++position);
        EMITTED.add(position);
      }
    }
  }

  @Override
  public void cancel() {
    cancelled = true;
  }

  @Override
  public void initializeState(FunctionInitializationContext context) throws Exception {
    state =
        context.getOperatorStateStore().getListState(new ListStateDescriptor<>("at", Long.class));
    state.get().forEach(restored -> position = restored);
  }

  @Override
  public void snapshotState(FunctionSnapshotContext context) throws Exception {
    state.update(List.of(position));
  }
}
