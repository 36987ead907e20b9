package weir.host.runtime.coordination;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.operators.coordination.AcknowledgeCheckpointEvent;
import org.apache.flink.runtime.operators.coordination.CoordinatorStore;
import org.apache.flink.runtime.operators.coordination.CoordinatorStoreImpl;
import org.apache.flink.runtime.operators.coordination.OperatorCoordinator;
import org.apache.flink.runtime.operators.coordination.OperatorEvent;
import org.apache.flink.util.ExceptionUtils;
import org.apache.flink.util.IOUtils;
import org.apache.flink.util.Preconditions;
import org.apache.flink.util.SerializedValue;
import org.apache.flink.util.concurrent.FutureUtils;
import org.apache.flink.util.function.FunctionUtils;
import org.apache.flink.util.function.RunnableWithException;
import org.apache.flink.util.function.ThrowingConsumer;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Threads;
import weir.host.runtime.job.Vertex;

/**
 * Runs the user code that Flink runs in its JobManager: operator coordinators, input split
 * assigners and global aggregates. It lives in the JVM that has slot 0. Like Flink, it makes all
 * calls on one thread.
 */
public final class Master {
  private static final long TIMEOUT_SECONDS = 60;

  private final Job job;
  private final Peers peers;
  private final Consumer<Throwable> onFailure;
  private final ExecutorService thread;
  private final Formats formats;
  private final BatchEnd batchEnd;
  private final Map<OperatorID, Coordinator> coordinators = new LinkedHashMap<>();
  private final Map<String, Object> aggregates = new HashMap<>();

  /** Set on a failure, after which the attempt only waits to be cancelled. */
  private volatile boolean stopped;

  public Master(Job job, Peers peers, Consumer<Throwable> onFailure) {
    this.job = job;
    this.peers = peers;
    this.onFailure = onFailure;
    formats = new Formats(job);
    batchEnd = new BatchEnd(job);
    thread = Executors.newSingleThreadExecutor(this::createThread);
    execute(this::start);
  }

  public void checkpoint(long id) {
    forEachCoordinator(coordinator -> coordinator.checkpoint(id));
  }

  public void completed(long checkpoint) {
    forEachCoordinator(coordinator -> coordinator.flink().notifyCheckpointComplete(checkpoint));
  }

  public void aborted(long checkpoint) {
    forEachCoordinator(coordinator -> coordinator.flink().notifyCheckpointAborted(checkpoint));
  }

  public void receive(Message.ToCoordinator message) {
    execute(() -> {
      OperatorEvent event = message.event().deserializeValue(job.loader());
      // Subtasks hold events back by themselves, so this acknowledgement has no use here.
      if (!(event instanceof AcknowledgeCheckpointEvent)) {
        coordinator(message.operator()).receive(message.subtask(), event);
      }
    });
  }

  /** After a failure, the answer never comes: the failure itself is what the user should see. */
  public CompletableFuture<Object> answer(Query query) {
    CompletableFuture<Object> answer = new CompletableFuture<>();
    execute(() -> {
      try {
        FutureUtils.forward(evaluate(query).thenApply(Object.class::cast), answer);
      } catch (Exception cause) {
        answer.completeExceptionally(cause);
      }
    });
    return answer;
  }

  /** Waits for the subtasks in the other JVMs, and then calls {@code finalizeGlobal}. */
  public void finalizeFormats() throws Exception {
    formats.allClosed().get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    try {
      thread.submit(FunctionUtils.asCallable(formats::finish, null)).get();
    } catch (ExecutionException failed) {
      ExceptionUtils.rethrowException(failed.getCause());
    }
  }

  public void close() throws Exception {
    stopped = true;
    try {
      thread
          .submit(FunctionUtils.asCallable(this::closeCoordinators, null))
          .get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    } finally {
      thread.shutdownNow();
    }
  }

  private Thread createThread(Runnable work) {
    Thread created = Threads.create("Weir coordinators", work);
    created.setContextClassLoader(job.loader());
    return created;
  }

  private void start() throws Exception {
    formats.initialize();
    CoordinatorStore store = new CoordinatorStoreImpl();
    for (Vertex vertex : job.vertices()) {
      if (vertex.plan().getOperatorCoordinators().isEmpty() || job.restore().isFinished(vertex)) {
        continue;
      }
      for (SerializedValue<OperatorCoordinator.Provider> serialized :
          vertex.plan().getOperatorCoordinators()) {
        OperatorCoordinator.Provider provider = serialized.deserializeValue(job.loader());
        Coordinator coordinator =
            new Coordinator(job, vertex, provider.getOperatorId(), peers, store, this::fail);
        coordinators.put(provider.getOperatorId(), coordinator);
        coordinator.start(provider);
      }
    }
  }

  private CompletableFuture<?> evaluate(Query query) {
    Object answer = null;
    if (query instanceof Query.Coordinate call) {
      return coordinator(call.operator()).answer(call.request());
    } else if (query instanceof Query.AwaitEnd) {
      return batchEnd.reached();
    } else if (query instanceof Query.Ended) {
      batchEnd.subtaskEnded();
    } else if (query instanceof Query.NextSplit next) {
      answer = formats.nextSplit(next.vertex(), next.subtask());
    } else if (query instanceof Query.UpdateAggregate update) {
      answer = aggregate(update.name(), update.value(), update.function());
    } else if (query instanceof Query.FormatClosed closed) {
      formats.closed(closed.reachedEnd());
    } else {
      // Initializing the formats was the first thing that this thread did.
      Preconditions.checkState(query instanceof Query.AwaitFormats, "Unknown query %s", query);
    }
    return CompletableFuture.completedFuture(answer);
  }

  @SuppressWarnings("unchecked") // Flink's interface leaves these types to the caller.
  private <I, A> Object aggregate(String name, Object value, AggregateFunction<I, A, ?> function) {
    A before =
        aggregates.containsKey(name) ? (A) aggregates.get(name) : function.createAccumulator();
    A after = function.add((I) value, before);
    aggregates.put(name, after);
    return function.getResult(after);
  }

  private Coordinator coordinator(OperatorID operator) {
    Coordinator coordinator = coordinators.get(operator);
    if (coordinator == null) {
      throw new IllegalArgumentException("The operator " + operator + " has no coordinator.");
    }
    return coordinator;
  }

  private void closeCoordinators() throws Exception {
    List<AutoCloseable> steps = new ArrayList<>();
    coordinators.values().forEach(coordinator -> steps.add(coordinator::close));
    IOUtils.closeAll(steps);
  }

  private void forEachCoordinator(ThrowingConsumer<Coordinator, Exception> action) {
    execute(() -> {
      for (Coordinator coordinator : coordinators.values()) {
        action.accept(coordinator);
      }
    });
  }

  private void execute(RunnableWithException action) {
    try {
      thread.execute(() -> run(action));
    } catch (RejectedExecutionException closed) {
      Preconditions.checkState(stopped);
    }
  }

  private void run(RunnableWithException action) {
    try {
      if (!stopped) {
        action.run();
      }
    } catch (Throwable cause) {
      fail(cause);
    }
  }

  private void fail(Throwable cause) {
    if (!stopped) {
      stopped = true;
      onFailure.accept(cause);
    }
  }
}
