package weir.host.runtime.task;

import java.util.concurrent.CompletableFuture;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.checkpoint.SubTaskInitializationMetricsBuilder;
import org.apache.flink.runtime.execution.CancelTaskException;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.runtime.io.network.api.StopMode;
import org.apache.flink.streaming.api.operators.StreamTaskStateInitializer;
import org.apache.flink.streaming.runtime.tasks.OperatorChain;
import org.apache.flink.streaming.runtime.tasks.SourceStreamTask;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.streaming.runtime.tasks.mailbox.MailboxDefaultAction;
import weir.host.runtime.protocol.Checkpoint;

/** A chain whose head is a SourceFunction, which Flink runs on a thread of its own. */
// The type parameters name SourceFunction, whose package depends on the version of Flink.
@SuppressWarnings({"rawtypes", "unchecked", "deprecation"})
final class LegacySourceTask extends SourceStreamTask implements HostedTask {
  private final TaskContext context;
  private final EndOfInput end;
  private final boolean runsFunction;
  private final CompletableFuture<Void> finished = new CompletableFuture<>();

  LegacySourceTask(Environment environment, TaskContext context, boolean runsFunction)
      throws Exception {
    super(environment);
    this.context = context;
    this.end = context.end();
    this.runsFunction = runsFunction;
  }

  @Override
  public StreamTaskStateInitializer createStreamTaskStateInitializer(
      SubTaskInitializationMetricsBuilder metrics) {
    return context.backends().initializer(this, metrics);
  }

  @Override
  protected void processInput(MailboxDefaultAction.Controller controller) throws Exception {
    if (runsFunction) {
      super.processInput(controller);
    } else {
      controller.suspendDefaultAction();
      endData(StopMode.DRAIN);
      mailboxProcessor.suspend();
    }
  }

  @Override
  protected CompletableFuture<Void> getCompletionFuture() {
    return runsFunction ? super.getCompletionFuture() : CompletableFuture.completedFuture(null);
  }

  @Override
  protected void cancelTask() {
    if (!context.closing().isDone() || !getCompletionFuture().isDone()) {
      super.cancelTask();
    }
  }

  @Override
  protected void endData(StopMode mode) throws Exception {
    end.endData(this, mode, super::endData, this::advanceToEndOfEventTime);
  }

  /** Keeps taking part in checkpoints until the whole job has finished. */
  @Override
  protected void afterInvoke() throws Exception {
    finished.thenRun(mailboxProcessor::suspend);
    mailboxProcessor.runMailboxLoop();
    if (isCanceled()) {
      throw new CancelTaskException();
    }
    super.afterInvoke();
  }

  @Override
  public CompletableFuture<Boolean> snapshot(Checkpoint checkpoint) {
    boolean running = !end.reached().isDone() && runsFunction;
    if (checkpoint.drain() && running) {
      context.outputs().cutShort();
    }
    CheckpointOptions options =
        checkpoint.stop() && running ? checkpoint.stoppingOptions() : checkpoint.options();
    CompletableFuture<Boolean> taken = triggerCheckpointAsync(checkpoint.metaData(), options);
    return taken.thenApply(success -> end.isDone(chain()));
  }

  @Override
  public void finish() {
    finished.complete(null);
  }

  @Override
  public long watermark() {
    return chain().getMainOperatorOutput().getWatermarkGauge().getValue();
  }

  @Override
  public StreamTask<?, ?> flink() {
    return this;
  }

  @Override
  public OperatorChain<?, ?> chain() {
    return operatorChain;
  }
}
