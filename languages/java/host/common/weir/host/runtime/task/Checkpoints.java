package weir.host.runtime.task;

import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.runtime.checkpoint.CheckpointException;
import org.apache.flink.runtime.checkpoint.CheckpointFailureReason;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.util.FlinkException;
import org.apache.flink.util.concurrent.FutureUtils;
import weir.host.cdc.StoredInventories;
import weir.host.runtime.coordination.Message;
import weir.host.runtime.protocol.Checkpoint;
import weir.host.table.LakeSinks;

/**
 * Orders a subtask's snapshots and the events from its coordinators, so that each event takes
 * effect exactly once.
 *
 * <p>A coordinator sends a marker when it takes its snapshot. The subtask takes its own only after
 * the markers of all its coordinators, and holds later events back until then. Except for {@link
 * #take}, all methods run on the mailbox thread.
 */
final class Checkpoints {
  /**
   * What the acknowledgement of a snapshot needs besides the operators' state.
   *
   * @param ended see {@link HostedTask#snapshot}
   * @param closed whether the operators were closed before, so that the snapshot has nothing of
   *     them
   */
  record Begun(
      Map<OperatorID, byte[]> coordinatorStates,
      CompletableFuture<Boolean> ended,
      boolean closed) {}

  private final int coordinators;
  private final Runnable wakeUp;
  private final Closing closing;
  private final LakeSinks lakes;
  private final StoredInventories inventories;
  private final Queue<Checkpoint> waiting = new ArrayDeque<>();
  private final Map<OperatorID, Queue<Message.ToOperator>> held = new HashMap<>();
  private final Map<Long, Begun> begun = new ConcurrentHashMap<>();
  private HostedTask task;

  /** The checkpoints up to this one are taken or given up. */
  private long settled = -1;

  private boolean snapshotting;

  /** Records after a stop barrier are discarded, so a later snapshot could lack some. */
  private boolean stopped;

  Checkpoints(
      int coordinators,
      Runnable wakeUp,
      Closing closing,
      LakeSinks lakes,
      StoredInventories inventories) {
    this.coordinators = coordinators;
    this.wakeUp = wakeUp;
    this.closing = closing;
    this.lakes = lakes;
    this.inventories = inventories;
  }

  void attach(HostedTask created) {
    task = created;
  }

  /** Whether a snapshot is outstanding, so that no input from behind its barrier may be read. */
  boolean holdsInput() {
    return snapshotting || !waiting.isEmpty();
  }

  void request(Checkpoint checkpoint) throws Exception {
    waiting.add(checkpoint);
    proceed();
  }

  void receive(Message.ToOperator message) throws Exception {
    held.computeIfAbsent(message.operator(), operator -> new ArrayDeque<>()).add(message);
    proceed();
  }

  void abort(long checkpoint) throws Exception {
    begun.remove(checkpoint);
    settled = Math.max(settled, checkpoint);
    waiting.removeIf(request -> request.id() == checkpoint);
    proceed();
  }

  /** Returns null if the checkpoint was aborted. May be called on any thread. */
  Begun take(long checkpoint) {
    return begun.remove(checkpoint);
  }

  private void proceed() throws Exception {
    while (!snapshotting) {
      Checkpoint next = waiting.peek();
      dispatchUpTo(next == null ? settled : Math.max(settled, next.id() - 1));
      if (next == null || (next.id() > settled && heldMarkers().size() < coordinators)) {
        break;
      }
      waiting.remove();
      if (stopped) {
        settled = Math.max(settled, next.id());
        decline(next, "The subtask has already stopped at an earlier checkpoint.");
      } else if (next.id() > settled
          && heldMarkers().stream().allMatch(m -> m.checkpoint() == next.id())) {
        begin(next);
      } else {
        decline(next, "A later checkpoint has overtaken this one.");
      }
    }
    wakeUp.run();
  }

  private void decline(Checkpoint checkpoint, String reason) {
    CheckpointException cause =
        new CheckpointException(reason, CheckpointFailureReason.CHECKPOINT_DECLINED);
    task.flink().getEnvironment().declineCheckpoint(checkpoint.id(), cause);
  }

  private void begin(Checkpoint checkpoint) throws Exception {
    closing.beforeSnapshot(task, checkpoint);
    lakes.beforeSnapshot(task.chain());
    inventories.beforeSnapshot();
    Map<OperatorID, byte[]> states = new HashMap<>();
    heldMarkers().forEach(marker -> states.put(marker.operator(), marker.state()));
    CompletableFuture<Boolean> ended = new CompletableFuture<>();
    begun.put(checkpoint.id(), new Begun(states, ended, closing.isDone()));
    snapshotting = true;
    FutureUtils.forward(task.snapshot(checkpoint), ended);
    // If the snapshot throws, Flink fails the task.
    ended.thenAccept(done ->
        task.flink()
            .getEnvironment()
            .getMainMailboxExecutor()
            .execute(() -> resume(checkpoint, done), "Resume after a snapshot"));
  }

  private void resume(Checkpoint checkpoint, boolean ended) throws Exception {
    snapshotting = false;
    // The final checkpoint of a job whose data has ended may be repeated.
    stopped |= checkpoint.stop() && !checkpoint.drain() && !ended;
    settled = Math.max(settled, checkpoint.id());
    proceed();
  }

  /** Dispatches each operator's events, up to its first marker after the given checkpoint. */
  private void dispatchUpTo(long checkpoint) throws FlinkException {
    for (Queue<Message.ToOperator> queue : held.values()) {
      while (!queue.isEmpty()) {
        if (queue.peek() instanceof Message.Marker marker && marker.checkpoint() > checkpoint) {
          break;
        }
        if (queue.remove() instanceof Message.Event event && !closing.isDone()) {
          task.chain().dispatchOperatorEvent(event.operator(), event.event());
        }
      }
    }
  }

  /** After {@link #dispatchUpTo}, whatever heads a queue is a marker. */
  private List<Message.Marker> heldMarkers() {
    return held.values().stream()
        .filter(queue -> !queue.isEmpty())
        .map(queue -> (Message.Marker) queue.peek())
        .toList();
  }
}
