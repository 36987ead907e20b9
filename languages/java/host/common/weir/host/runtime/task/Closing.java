package weir.host.runtime.task;

import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.util.IOUtils;
import weir.host.runtime.protocol.Checkpoint;

/**
 * Closes a subtask's operators when Flink does: once a checkpoint that follows their end is
 * complete. The task stays, and passes later checkpoints on. Changed on the mailbox thread only.
 */
final class Closing {
  private final EndOfInput end;
  private long firstAfterEnd = Long.MAX_VALUE;
  private long lastBegun = -1;
  private long lastCompleted = -1;
  private boolean due;
  private volatile boolean done;

  /** {@code finishedOnRestore}: the operators are never opened. */
  Closing(EndOfInput end, boolean finishedOnRestore) {
    this.end = end;
    done = finishedOnRestore;
  }

  boolean isDone() {
    return done;
  }

  /** Checkpoints do not overlap, so the previous snapshot no longer needs the operators. */
  void beforeSnapshot(HostedTask task, Checkpoint checkpoint) throws Exception {
    if (due) {
      close(task);
    }
    // A new leader repeats a drain, and that snapshot needs the state too.
    if (end.isDrained() && !end.isCutShort() && !checkpoint.drain()) {
      firstAfterEnd = Math.min(firstAfterEnd, checkpoint.id());
    }
    lastBegun = checkpoint.id();
  }

  /** Called after the operators have been notified. */
  void completed(HostedTask task, long checkpoint) throws Exception {
    lastCompleted = Math.max(lastCompleted, checkpoint);
    if (checkpoint >= firstAfterEnd) {
      request(task);
    }
  }

  /** Closes the operators now, or after the snapshot that is in progress. */
  void request(HostedTask task) throws Exception {
    due = true;
    if (lastBegun <= lastCompleted) {
      close(task);
    }
  }

  /** Flink's snapshots skip closed operators, but refuse a closed chain. */
  private void close(HostedTask task) throws Exception {
    if (done) {
      return;
    }
    done = true;
    // Otherwise the task would close them again when it ends.
    Field closed = StreamTask.class.getDeclaredField("closedOperators");
    closed.setAccessible(true);
    closed.setBoolean(task.flink(), true);
    List<AutoCloseable> operators = new ArrayList<>();
    for (StreamOperatorWrapper<?, ?> operator : task.chain().getAllOperators()) {
      // From the end of the chain to its head, as in Flink.
      operators.add(0, operator::close);
    }
    IOUtils.closeAll(operators);
  }
}
