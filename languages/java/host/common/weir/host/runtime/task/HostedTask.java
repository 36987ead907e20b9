package weir.host.runtime.task;

import java.util.concurrent.CompletableFuture;
import org.apache.flink.streaming.runtime.tasks.OperatorChain;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import weir.host.runtime.protocol.Checkpoint;

/** What Weir's two subclasses of StreamTask have in common. Called on the mailbox thread. */
interface HostedTask {
  StreamTask<?, ?> flink();

  OperatorChain<?, ?> chain();

  /**
   * Takes a snapshot as soon as the task's position in its input allows.
   *
   * @return completes on the mailbox thread, right after the synchronous part, with {@link
   *     EndOfInput#isDone}
   */
  CompletableFuture<Boolean> snapshot(Checkpoint checkpoint);

  /** Makes the task close its operators and return. */
  void finish();

  /** The task's event time. May be called on any thread once the task is running. */
  long watermark();
}
