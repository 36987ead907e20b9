package weir.host.runtime;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.function.FunctionUtils;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Frame;
import weir.host.bridge.Messages.Report;
import weir.host.bridge.Messages.Response;
import weir.host.bridge.Messages.ToAttempt;
import weir.host.cdc.CdcChecks;
import weir.host.cdc.CdcMonitor;
import weir.host.runtime.coordination.Master;
import weir.host.runtime.coordination.Message;
import weir.host.runtime.coordination.Peers;
import weir.host.runtime.coordination.Query;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Threads;
import weir.host.runtime.job.UserLoader;
import weir.host.runtime.job.Vertex;
import weir.host.runtime.protocol.AttemptSpec;
import weir.host.runtime.protocol.Reports;
import weir.host.runtime.task.Subtask;

/** The subtasks and coordinators of one attempt in this JVM. Runs on the attempt's endpoint. */
final class Attempt implements Runnable {
  private static final Logger LOG = LoggerFactory.getLogger(Attempt.class);

  private record SubtaskId(int vertex, int index) {}

  private final AttemptSpec spec;
  private final Endpoint endpoint;
  private final UserLoaders loaders;
  private final Map<SubtaskId, Subtask> subtasks = new HashMap<>();
  private final AtomicBoolean failed = new AtomicBoolean();
  private volatile boolean closing;
  private Optional<LocalJobs.Loan> loan = Optional.empty();
  private UserLoader loader;
  private Job job;
  private Peers peers;

  /** Null unless this JVM has slot 0. */
  private Master master;

  Attempt(AttemptSpec spec, UserLoaders loaders) {
    this.spec = spec;
    this.endpoint = spec.endpoint();
    this.loaders = loaders;
  }

  @Override
  public void run() {
    boolean open = open();
    for (Frame frame = endpoint.next(); frame != null; frame = endpoint.next()) {
      try {
        ToAttempt message = new ToAttempt(frame.message());
        if (message.finish() || message.cancel()) {
          startClosing(message.finish());
        } else if (open) {
          handle(message, frame.payloads());
        }
      } catch (Throwable cause) {
        fail(cause);
      }
    }
    if (peers != null) {
      peers.close();
    }
    startClosing(false);
  }

  private boolean open() {
    try {
      Optional<byte[]> plan = loadCode();
      if (plan.isEmpty()) {
        startClosing(false);
        return false;
      }
      job = JobLoader.load(spec, plan.get(), loader);
      Thread.currentThread().setContextClassLoader(job.loader());
      peers = new Peers(job);
      watchDatabases();
      if (peers.hostsMaster()) {
        master = new Master(job, peers, this::fail);
      }
      for (AttemptSpec.Subtask subtask : spec.subtasks()) {
        subtasks.put(
            new SubtaskId(subtask.vertex(), subtask.index()),
            new Subtask(job, subtask, peers, this::recordFailure));
      }
      return true;
    } catch (Throwable cause) {
      recordFailure("Could not start " + spec, cause);
      Reports.failure(endpoint, cause, true);
      return false;
    } finally {
      subtasks.values().forEach(Subtask::start);
    }
  }

  private void watchDatabases() throws IOException {
    CdcMonitor monitor = job.databases();
    if (monitor.sources().isEmpty()) {
      return;
    }
    if (peers.hostsMaster()) {
      CdcChecks.beforeStart(monitor.sources(), restoredOperators());
    }
    Threads.start("Weir CDC monitor", () -> monitor.run(peers.hostsMaster(), this::fail));
  }

  private Set<OperatorID> restoredOperators() {
    Set<OperatorID> restored = new HashSet<>();
    for (Vertex vertex : job.vertices()) {
      vertex.operators().stream()
          .map(AttemptSpec.Operator::id)
          .filter(id -> job.restore().of(vertex, id).isPresent())
          .forEach(restored::add);
    }
    return restored;
  }

  /** Sets the class loader and returns the plan, unless the attempt is closed first. */
  private Optional<byte[]> loadCode() throws IOException {
    if (spec.isMixed()) {
      loader = loaders.acquire(spec, new Configuration());
      return ConnectorPlan.obtain(spec, loader.asClassLoader());
    }
    byte[] plan = Files.readAllBytes(Path.of(spec.planPath().orElseThrow()));
    loan = LocalJobs.find(plan);
    loan.flatMap(local -> local.takeFailure(spec.jobId()))
        .ifPresent(cause -> LOG.warn("The previous attempt has failed", cause));
    loader =
        loan.isPresent()
            ? new UserLoader(loan.get().loader(), List.of())
            : loaders.acquire(spec, Plan.classLoaderSettings(plan));
    return Optional.of(plan);
  }

  private void handle(ToAttempt message, List<byte[]> payloads) throws Exception {
    switch (message.kind()) {
      case TRIGGER -> master.checkpoint(message.trigger());
      case COMPLETED -> master.completed(message.completed());
      case ABORTED -> master.aborted(message.aborted());
      case MESSAGE_FROM -> receive(message.messageFrom(), peers.decode(payloads.get(0)));
      case REQUEST -> answerClient(message.request(), payloads.get(0));
      default -> throw new IllegalStateException("Unexpected message " + message.kind());
    }
  }

  private void receive(int from, Message message) {
    if (message instanceof Message.ToOperator event) {
      subtasks.get(new SubtaskId(event.vertex(), event.subtask())).receive(event);
    } else if (message instanceof Message.ToCoordinator event) {
      master.receive(event);
    } else if (message instanceof Message.Response response) {
      peers.receive(response);
    } else if (message instanceof Message.Request request) {
      peers.respond(
          from,
          request,
          request.query() instanceof Query.Accumulators
              ? CompletableFuture.supplyAsync(this::accumulators)
              : master.answer(request.query()));
    }
  }

  private void answerClient(long id, byte[] request) {
    CompletableFuture<?> answer;
    try {
      Object call = InstantiationUtil.deserializeObject(request, job.loader());
      answer =
          call instanceof ProgramCalls.Coordination coordination
              ? master.answer(new Query.Coordinate(coordination.operator(), coordination.request()))
              : peers.gatherAccumulators();
    } catch (IOException | ClassNotFoundException cause) {
      answer = CompletableFuture.failedFuture(cause);
    }
    answer
        .thenApply(FunctionUtils.uncheckedFunction(InstantiationUtil::serializeObject))
        .whenComplete((bytes, cause) -> {
          Response response = new Response().id(id);
          if (cause == null) {
            Reports.send(endpoint, new Report().response(response), bytes);
          } else {
            Reports.send(endpoint, new Report().response(response.error(Reports.summary(cause))));
          }
        });
  }

  private List<byte[]> accumulators() {
    return subtasks.values().stream().flatMap(subtask -> subtask.accumulators().stream()).toList();
  }

  /** Closes on another thread, because messages between the JVMs must keep flowing. */
  private void startClosing(boolean finished) {
    if (!closing) {
      closing = true;
      Threads.start("Weir closing " + spec, () -> close(finished));
    }
  }

  private void close(boolean finished) {
    try {
      if (!finished) {
        subtasks.values().forEach(Subtask::cancel);
      }
      // Weir ends the worker if this takes too long.
      subtasks.values().forEach(subtask -> subtask.closed().join());
      if (finished && master != null) {
        master.finalizeFormats();
      }
    } catch (Throwable cause) {
      recordFailure("Could not finish " + spec, cause);
      Reports.failure(endpoint, cause, false);
    }
    release(finished);
    Reports.send(endpoint, new Report().closed(true));
  }

  private void release(boolean finished) {
    try {
      if (master != null) {
        master.close();
      }
      if (job != null) {
        job.databases().stop();
        job.resources().release();
      }
    } catch (Throwable cause) {
      LOG.warn("Could not release the resources of {}", spec, cause);
    }
    if (loader != null && (finished || loan.isPresent())) {
      loader.release();
    } else if (loader != null) {
      loaders.keep(spec, loader);
    }
  }

  private void fail(Throwable cause) {
    if (!closing) {
      recordFailure("A coordinator of " + spec + " has failed", cause);
      Reports.failure(endpoint, cause, false);
    }
  }

  /** A local job's stack trace is printed once: as the final error, or else at the restart. */
  private void recordFailure(String message, Throwable cause) {
    if (loan.isPresent()) {
      // A main() that does not wait for the job would otherwise show nothing.
      LOG.warn("{}: {}", message, Reports.summary(cause).replace(Reports.MISSING_CLASS_ADVICE, ""));
    } else if (!spec.isMixed()) {
      // The failure of a mixed job can quote secrets. Weir logs it without them.
      LOG.warn(message, cause);
    }
    if (failed.compareAndSet(false, true)) {
      loan.ifPresent(local -> local.recordFailure(spec.jobId(), cause));
    }
  }
}
