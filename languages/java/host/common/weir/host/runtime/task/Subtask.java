package weir.host.runtime.task;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BiConsumer;
import org.apache.flink.core.fs.FileSystemSafetyNet;
import org.apache.flink.runtime.accumulators.AccumulatorRegistry;
import org.apache.flink.runtime.execution.CancelTaskException;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.runtime.executiongraph.ExecutionAttemptID;
import org.apache.flink.runtime.jobgraph.IntermediateDataSet;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.WrappingRuntimeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import weir.host.bridge.Frame;
import weir.host.bridge.Messages.Report;
import weir.host.bridge.Messages.ToSubtask;
import weir.host.cdc.StoredInventories;
import weir.host.observe.TaskMetrics;
import weir.host.runtime.coordination.MasterClient;
import weir.host.runtime.coordination.Message;
import weir.host.runtime.coordination.Peers;
import weir.host.runtime.io.Outputs;
import weir.host.runtime.io.Wakeup;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Threads;
import weir.host.runtime.job.Vertex;
import weir.host.runtime.protocol.AttemptSpec;
import weir.host.runtime.protocol.Checkpoint;
import weir.host.runtime.protocol.Reports;
import weir.host.runtime.protocol.UnsupportedFeatureException;
import weir.host.table.LakeSinks;

/**
 * One parallel instance of a chain. It has two threads: the task's own, which runs the operators,
 * and one that reads Weir's messages and never waits for anything else.
 */
public final class Subtask {
  private static final Logger LOG = LoggerFactory.getLogger(Subtask.class);
  private static final long INTERRUPT_INTERVAL_MS = 5_000;

  private final Job job;
  private final Vertex vertex;
  private final AttemptSpec.Subtask spec;
  private final BiConsumer<String, Throwable> onFailure;
  private final MasterClient master;
  private final TaskMetrics metrics;
  private final AccumulatorRegistry accumulators;
  private final Outputs outputs;
  private final StoredInventories inventories;
  private final Thread thread;
  private final Wakeup wakeup = new Wakeup();
  private final Mail mail = new Mail();
  private final CompletableFuture<Void> closed = new CompletableFuture<>();

  /** Set by the first failure or cancellation. Later exceptions only follow from that. */
  private final AtomicBoolean ending = new AtomicBoolean();

  private volatile HostedTask task;
  private volatile boolean running;

  /**
   * A BATCH job restarts from the beginning, which would duplicate committed output. So it commits
   * only when the job manager tells it to finish, after which no failure restarts it.
   */
  private final CountDownLatch mayCommit = new CountDownLatch(1);

  private TaskContext context;
  private boolean commits;
  private long lastCompleted;

  public Subtask(
      Job job, AttemptSpec.Subtask spec, Peers peers, BiConsumer<String, Throwable> onFailure) {
    this.job = job;
    this.vertex = job.vertex(spec.vertex());
    this.spec = spec;
    this.onFailure = onFailure;
    ExecutionAttemptID execution = job.execution(vertex, spec.index());
    master = new MasterClient(peers, job.loader(), spec.vertex(), spec.index());
    metrics = TaskMetrics.open(job.id(), job.spec().jobName(), execution, vertex.plan().getName());
    inventories = new StoredInventories(job.databases());
    accumulators = new AccumulatorRegistry(job.id(), execution);
    outputs =
        new Outputs(
            spec.channels(),
            edges(),
            metrics.group().getIOMetricGroup().getHardBackPressuredTimePerSecond());
    String name =
        "%s (%d/%d)#%d"
            .formatted(
                vertex.plan().getName(),
                spec.index() + 1,
                vertex.parallelism(),
                job.spec().attemptNumber());
    thread = Threads.createForTask(name, this::run);
    thread.setContextClassLoader(job.loader());
  }

  public void start() {
    thread.start();
    Threads.start("Weir messages for " + thread.getName(), this::readMessages);
  }

  public void receive(Message.ToOperator message) {
    mail.post(() -> context.checkpoints().receive(message));
  }

  public void cancel() {
    if (ending.compareAndSet(false, true)) {
      stopTask();
    }
  }

  /** Completes when the task's thread has nothing left to do. */
  public CompletableFuture<Void> closed() {
    return closed;
  }

  /** The serialized map of the subtask's accumulators, if it has any. */
  public Optional<byte[]> accumulators() {
    try {
      return accumulators.getUserMap().isEmpty()
          ? Optional.empty()
          : Optional.of(InstantiationUtil.serializeObject(accumulators.getUserMap()));
    } catch (IOException cause) {
      throw new UncheckedIOException("Could not serialize the accumulators.", cause);
    }
  }

  private List<Outputs.Edge> edges() {
    List<Outputs.Edge> edges = new ArrayList<>();
    int first = 0;
    for (IntermediateDataSet dataSet : vertex.plan().getProducedDataSets()) {
      List<Integer> channels = spec.outputs().subList(first, first + dataSet.getConsumers().size());
      if (channels.stream().distinct().count() > 1) {
        throw new UnsupportedFeatureException(
            "an output whose consumers have different parallelisms",
            vertex.plan().getName(),
            "Rescale all operators that read it to the same parallelism.");
      }
      // The edge to a native vertex is FORWARD, so its key groups do not matter.
      Vertex target = job.find(dataSet.getConsumers().get(0).getTarget()).orElse(vertex);
      edges.add(new Outputs.Edge(first, channels.size(), channels.get(0), target.maxParallelism()));
      first += channels.size();
    }
    return edges;
  }

  private void readMessages() {
    for (Frame frame = spec.endpoint().next(); frame != null; frame = spec.endpoint().next()) {
      try {
        handle(new ToSubtask(frame.message()));
      } catch (RuntimeException cause) {
        failExternally(cause);
      }
    }
    cancel();
  }

  private void handle(ToSubtask message) {
    switch (message.kind()) {
      case INPUT_AVAILABLE -> wakeup.signal();
      case OUTPUT_AVAILABLE -> outputs.checkForRoom();
      case TRIGGER ->
          mail.post(() -> context.checkpoints().request(Checkpoint.of(message.trigger())));
      case COMPLETED -> mail.post(() -> complete(message.completed()));
      case ABORTED -> mail.post(() -> abort(message.aborted()));
      case FINISH -> finish();
      case CANCEL -> cancel();
    }
  }

  private void finish() {
    Runnable close = () -> mail.post(() -> task.finish());
    if (job.isBatch()) {
      mayCommit.countDown();
      master.allEnded().thenRun(close);
    } else {
      close.run();
    }
  }

  private void complete(long checkpoint) {
    lastCompleted = checkpoint;
    task.flink().notifyCheckpointCompleteAsync(checkpoint);
    // This mail follows the notification, and never runs if that fails.
    mail.post(() -> {
      report(new Report().committed(checkpoint));
      context.closing().completed(task, checkpoint);
    });
  }

  private void abort(long checkpoint) throws Exception {
    if (!context.closing().isDone()) {
      task.flink().notifyCheckpointAbortAsync(checkpoint, lastCompleted);
    }
    context.checkpoints().abort(checkpoint);
  }

  private void run() {
    FileSystemSafetyNet.initializeSafetyNetForThread();
    byte[][] results = {};
    try {
      createTask();
      invoke();
      if (vertex.hasFormats()) {
        master.formatClosed(context.end().isDrained());
      }
      results = accumulators().stream().toArray(byte[][]::new);
    } catch (Throwable cause) {
      fail(cause);
    } finally {
      ending.set(true);
      try {
        FileSystemSafetyNet.closeSafetyNetAndGuardedResourcesForThread();
        metrics.close();
      } finally {
        Reports.send(spec.endpoint(), new Report().closed(true), results);
        closed.complete(null);
      }
    }
  }

  private void createTask() throws Exception {
    if (vertex.hasFormats()) {
      master.awaitFormats();
    }
    commits = job.isBatch() && vertex.commits(job.loader());
    boolean finished = job.restore().isFinished(vertex);
    int coordinators = finished ? 0 : vertex.plan().getOperatorCoordinators().size();
    // As in Flink, a SourceFunction runs again in all subtasks unless it had returned in all.
    boolean runsFunction = vertex.hasSourceFunction() && !job.restore().hasHeadEnded(vertex);
    boolean ended = !runsFunction && job.restore().hasEnded(vertex, spec.index());
    LakeSinks lakes =
        new LakeSinks(job.spec(), vertex.plan(), job.loader(), job.restore().checkpointOf(vertex));
    EndOfInput end =
        new EndOfInput(ended, lakes, outputs::isCutShort, this::beforeEnd, this::drained);
    Closing closing = new Closing(end, finished);
    Checkpoints checkpoints =
        new Checkpoints(coordinators, wakeup::signal, closing, lakes, inventories);
    Backends backends = new Backends(job, vertex, spec);
    context = new TaskContext(spec, backends, outputs, wakeup, checkpoints, end, closing);
    var settled = LakeSinks.settled(job.spec(), vertex.plan(), job.loader());
    TaskState state = new TaskState(job.restore(), vertex, spec, checkpoints, settled, finished);
    Environment environment =
        new HostedEnvironment(
            job, context, state, master, metrics.group(), accumulators, this::failExternally);
    task =
        vertex.hasSourceFunction()
            ? new LegacySourceTask(environment, context, runsFunction)
            : new ChainTask(environment, context);
    checkpoints.attach(task);
  }

  private void beforeEnd() throws InterruptedException {
    if (commits) {
      mayCommit.await();
    }
  }

  private void drained() throws IOException {
    if (job.isBatch()) {
      master.ended();
    } else if (closesAtEnd() && !outputs.isCutShort()) {
      mail.post(() -> context.closing().request(task));
    }
    report(new Report().endOfData(true));
  }

  /** A parallel SourceFunction waits for a snapshot, from which {@link ClosedState} is taken. */
  private boolean closesAtEnd() {
    return !job.spec().periodicCheckpoints()
        && !job.graph().isCheckpointingEnabled()
        && !(vertex.hasSourceFunction() && vertex.parallelism() > 1);
  }

  private void invoke() throws Exception {
    StreamTask<?, ?> flink = task.flink();
    StatusReporter status = null;
    Throwable failure = null;
    try {
      if (ending.get()) {
        throw new CancelTaskException();
      }
      flink.restore();
      if (!context.closing().isDone()) {
        inventories.restore(task.chain(), id -> job.restore().of(vertex, id));
      }
      running = true;
      status = new StatusReporter(task, context, metrics, job.databases());
      mail.open(flink.getEnvironment().getMainMailboxExecutor());
      report(new Report().running(true));
      if (job.isBatch() && !job.verticesBeforeCommits().contains(vertex.id())) {
        // This subtask ends after the commits, so the job manager must not wait for it.
        report(new Report().endOfData(true));
      }
      flink.invoke();
    } catch (Throwable cause) {
      failure = cause;
      fail(cause);
      outputs.cancel();
    }
    try {
      flink.cleanUp(failure);
    } finally {
      if (status != null) {
        status.stop();
      }
    }
    if (failure != null) {
      throw new CancelTaskException(failure);
    }
  }

  private void failExternally(Throwable cause) {
    if (fail(cause)) {
      stopTask();
    }
  }

  /** Returns false if the subtask had already failed or was cancelled. */
  private boolean fail(Throwable thrown) {
    if (!ending.compareAndSet(false, true)) {
      LOG.debug("{} threw while it was ending", thread.getName(), thrown);
      return false;
    }
    Throwable cause = thrown instanceof WrappingRuntimeException w ? w.unwrap() : thrown;
    onFailure.accept(thread.getName() + " has failed", cause);
    Reports.failure(spec.endpoint(), cause, !running);
    return true;
  }

  /** Cancelling calls user code, so it gets a thread of its own. */
  private void stopTask() {
    Threads.start("Weir cancelling " + thread.getName(), this::cancelAndInterrupt);
  }

  private void cancelAndInterrupt() {
    Thread.currentThread().setContextClassLoader(job.loader());
    HostedTask created = task;
    try {
      if (created != null) {
        created.flink().cancel();
      }
    } catch (Throwable cause) {
      LOG.warn("Could not cancel {}", thread.getName(), cause);
    }
    outputs.cancel();
    // Weir ends the worker if a function ignores this for too long.
    while (!closed.isDone()) {
      if (created == null) {
        thread.interrupt();
      } else {
        created.flink().maybeInterruptOnCancel(thread, null, null);
      }
      closed.copy().completeOnTimeout(null, INTERRUPT_INTERVAL_MS, TimeUnit.MILLISECONDS).join();
    }
  }

  private void report(Report message) {
    Reports.send(spec.endpoint(), message);
  }
}
