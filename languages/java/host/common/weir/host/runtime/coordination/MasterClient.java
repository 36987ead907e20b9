package weir.host.runtime.coordination;

import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.apache.flink.api.common.ExecutionConfig;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.api.java.ClosureCleaner;
import org.apache.flink.core.io.InputSplit;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.jobgraph.tasks.InputSplitProvider;
import org.apache.flink.runtime.jobgraph.tasks.InputSplitProviderException;
import org.apache.flink.runtime.jobgraph.tasks.TaskOperatorEventGateway;
import org.apache.flink.runtime.operators.coordination.CoordinationRequest;
import org.apache.flink.runtime.operators.coordination.CoordinationResponse;
import org.apache.flink.runtime.operators.coordination.OperatorEvent;
import org.apache.flink.runtime.taskexecutor.GlobalAggregateManager;
import org.apache.flink.util.SerializedValue;

/** The services of the {@link Master}, as one subtask sees them. */
public final class MasterClient
    implements TaskOperatorEventGateway, InputSplitProvider, GlobalAggregateManager {
  private final Peers peers;
  private final ClassLoader loader;
  private final int vertex;
  private final int subtask;

  public MasterClient(Peers peers, ClassLoader loader, int vertex, int subtask) {
    this.peers = peers;
    this.loader = loader;
    this.vertex = vertex;
    this.subtask = subtask;
  }

  public void awaitFormats() throws IOException {
    await(new Query.AwaitFormats());
  }

  public void formatClosed(boolean reachedEnd) throws IOException {
    await(new Query.FormatClosed(reachedEnd));
  }

  public void ended() throws IOException {
    await(new Query.Ended());
  }

  public CompletableFuture<?> allEnded() {
    return peers.askMaster(new Query.AwaitEnd());
  }

  @Override
  public void sendOperatorEventToCoordinator(
      OperatorID operator, SerializedValue<OperatorEvent> event) {
    peers.toMaster(new Message.ToCoordinator(operator, subtask, event));
  }

  @Override
  public CompletableFuture<CoordinationResponse> sendRequestToCoordinator(
      OperatorID operator, SerializedValue<CoordinationRequest> request) {
    try {
      return peers
          .askMaster(new Query.Coordinate(operator, request.deserializeValue(loader)))
          .thenApply(CoordinationResponse.class::cast);
    } catch (IOException | ClassNotFoundException cause) {
      return CompletableFuture.failedFuture(cause);
    }
  }

  @Override
  public InputSplit getNextInputSplit(ClassLoader userLoader) throws InputSplitProviderException {
    try {
      return (InputSplit) await(new Query.NextSplit(vertex, subtask));
    } catch (IOException cause) {
      throw new InputSplitProviderException("Could not get the next input split.", cause);
    }
  }

  @Override
  @SuppressWarnings("unchecked") // The value is the result of this function.
  public <I, A, O> O updateGlobalAggregate(
      String name, Object value, AggregateFunction<I, A, O> function) throws IOException {
    ClosureCleaner.clean(function, ExecutionConfig.ClosureCleanerLevel.RECURSIVE, true);
    return (O) await(new Query.UpdateAggregate(name, value, function));
  }

  private Object await(Query query) throws IOException {
    try {
      return peers.askMaster(query).get();
    } catch (ExecutionException failed) {
      throw new IOException(failed.getCause());
    } catch (InterruptedException cancelled) {
      Thread.currentThread().interrupt();
      throw new IOException(cancelled);
    }
  }
}
