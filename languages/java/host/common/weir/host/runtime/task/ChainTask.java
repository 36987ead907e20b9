package weir.host.runtime.task;

import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.runtime.checkpoint.SubTaskInitializationMetricsBuilder;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.runtime.io.network.api.StopMode;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.api.operators.StreamTaskStateInitializer;
import org.apache.flink.streaming.runtime.tasks.OperatorChain;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.streaming.runtime.tasks.StreamTask.CanEmitBatchOfRecordsChecker;
import weir.host.bridge.Frame;
import weir.host.bridge.Messages.Barrier;
import weir.host.bridge.Messages.Report;
import weir.host.runtime.io.Gate;
import weir.host.runtime.protocol.Checkpoint;

/**
 * A chain that reads edges, sources of the Source interface, or both. It is Flink's mailbox and
 * operator chain without Flink's input gates: Weir has already aligned the barriers.
 */
final class ChainTask extends StreamTask<Object, StreamOperator<Object>> implements HostedTask {
  private final TaskContext context;
  private ChainInputs inputs;
  private ChainInputProcessor processor;

  ChainTask(Environment environment, TaskContext context) throws Exception {
    super(environment, null, (thread, cause) -> environment.failExternally(cause));
    this.context = context;
  }

  @Override
  protected void init() throws Exception {
    inputs = new ChainInputs(this, context, super.getCanEmitBatchOfRecords());
    Gate gate =
        new Gate(context.spec().channels(), inputs.routes(), context.wakeup(), this::onBarrier);
    processor = new ChainInputProcessor(this, context, gate, inputs);
    inputProcessor = processor;
  }

  @Override
  public StreamTaskStateInitializer createStreamTaskStateInitializer(
      SubTaskInitializationMetricsBuilder metrics) {
    return context.backends().initializer(this, metrics);
  }

  /** Sources ask this. One that is chained to an operator must leave turns to its other inputs. */
  @Override
  public CanEmitBatchOfRecordsChecker getCanEmitBatchOfRecords() {
    StreamConfig.InputConfig[] configs = configuration.getInputs(getUserCodeClassLoader());
    return Arrays.stream(configs).anyMatch(StreamConfig.SourceInputConfig.class::isInstance)
        ? () -> false
        : super.getCanEmitBatchOfRecords();
  }

  @Override
  protected void advanceToEndOfEventTime() throws Exception {
    inputs.emitFinalWatermarks();
  }

  @Override
  protected void endData(StopMode mode) throws Exception {
    context.end().endData(this, mode, super::endData, this::advanceToEndOfEventTime);
  }

  private void onBarrier(long checkpoint) throws Exception {
    Frame reply = context.spec().endpoint().call(new Report().describeCheckpoint(checkpoint));
    context.checkpoints().request(Checkpoint.of(new Barrier(reply.message())));
  }

  @Override
  public CompletableFuture<Boolean> snapshot(Checkpoint checkpoint) {
    if (checkpoint.drain() && !context.end().reached().isDone()) {
      inputs.drainSources();
    }
    return processor.requestSnapshot(checkpoint);
  }

  @Override
  public void finish() {
    processor.finish();
  }

  @Override
  public long watermark() {
    return inputs.watermark();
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
