package weir.host.client;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import org.apache.flink.api.common.JobExecutionResult;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.JobStatus;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.client.JobCancellationException;
import org.apache.flink.runtime.client.JobExecutionException;
import org.apache.flink.runtime.dispatcher.UnavailableDispatcherOperationException;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.operators.coordination.CoordinationRequest;
import org.apache.flink.runtime.operators.coordination.CoordinationResponse;
import org.apache.flink.util.OptionalFailure;
import org.apache.flink.util.concurrent.ExecutorThreadFactory;
import weir.host.bridge.Messages.CallProgramRequest;
import weir.host.bridge.Messages.JobState;
import weir.host.bridge.Messages.ProgramReply;
import weir.host.bridge.Messages.ProgramRequest;
import weir.host.bridge.Messages.Savepoint;
import weir.host.runtime.LocalJobs;
import weir.host.runtime.Plan;
import weir.host.runtime.ProgramCalls;

/** The part of the job client that is the same for all Flink lines. */
public abstract class AbstractJobClient implements JobClient {
  private static final Executor THREADS =
      Executors.newCachedThreadPool(new ExecutorThreadFactory("weir-job-client"));

  private final Session session;
  private final String id;
  private final LocalJobs.Loan loan;
  private final ClassLoader userCode;
  private CompletableFuture<JobExecutionResult> result;

  /** Kept, because a new leader does not have them. */
  private volatile Map<String, OptionalFailure<Object>> finalAccumulators;

  AbstractJobClient(Session session, String id, LocalJobs.Loan loan) {
    this.session = session;
    this.id = id;
    this.loan = loan;
    this.userCode = loan.loader();
  }

  @Override
  public JobID getJobID() {
    return Plan.jobId(id);
  }

  @Override
  public CompletableFuture<JobStatus> getJobStatus() {
    return async(this::status);
  }

  @Override
  public CompletableFuture<Void> cancel() {
    // Synchronous, because callers such as collect() let main() return without waiting for it.
    try {
      session.call(new ProgramRequest().cancel(id));
      return CompletableFuture.completedFuture(null);
    } catch (RuntimeException failure) {
      return CompletableFuture.failedFuture(failure);
    }
  }

  @Override
  public CompletableFuture<String> stopWithSavepoint(
      boolean advanceToEndOfEventTime, String directory, SavepointFormatType format) {
    return savepoint(
        new Savepoint().directory(directory).stop(true).drain(advanceToEndOfEventTime));
  }

  @Override
  public CompletableFuture<String> triggerSavepoint(String directory, SavepointFormatType format) {
    return savepoint(new Savepoint().directory(directory));
  }

  @Override
  public CompletableFuture<Map<String, Object>> getAccumulators() {
    return async(this::accumulators);
  }

  @Override
  public synchronized CompletableFuture<JobExecutionResult> getJobExecutionResult() {
    if (result == null) {
      result = async(this::awaitResult).whenComplete((value, failure) -> loan.close());
    }
    return result.copy();
  }

  final CompletableFuture<CoordinationResponse> coordinate(
      OperatorID operator, CoordinationRequest request) {
    return async(() -> {
      try {
        byte[] response = callJob(ProgramCalls.coordinationRequest(operator, request));
        return ProgramCalls.coordinationResponse(response, userCode);
      } catch (WeirException notRunning) {
        // collect() retries after this exception without logging a warning.
        throw new UnavailableDispatcherOperationException(notRunning.getMessage());
      }
    });
  }

  private byte[] callJob(byte[] request) {
    var call = new CallProgramRequest().jobId(id).request(request);
    return session.call(new ProgramRequest().call(call)).results().get(0);
  }

  /** Empty while the job is starting or restarting, and after it has failed. */
  private Map<String, Object> accumulators() throws IOException, ClassNotFoundException {
    try {
      byte[] response = callJob(ProgramCalls.accumulatorsRequest());
      var current = ProgramCalls.accumulatorsResponse(response, userCode);
      return resultForProgram(0, current).getAllAccumulatorResults();
    } catch (WeirException notRunning) {
      return status() == JobStatus.FINISHED ? finished(0).getAllAccumulatorResults() : Map.of();
    }
  }

  private JobStatus status() {
    JobState state = session.call(new ProgramRequest().status(id)).state();
    return switch (state) {
      case JOB_STATE_CREATED, JOB_STATE_SCHEDULING -> JobStatus.CREATED;
      case JOB_STATE_STOPPING -> JobStatus.RUNNING;
      default -> JobStatus.valueOf(state.name().replace("JOB_STATE_", ""));
    };
  }

  private JobExecutionResult awaitResult()
      throws JobExecutionException, IOException, ClassNotFoundException {
    ProgramReply end = session.call(new ProgramRequest().awaitEnd(id));
    return switch (end.state()) {
      case JOB_STATE_FINISHED -> finished(end.runtimeMs());
      case JOB_STATE_CANCELED ->
          throw new JobCancellationException(getJobID(), "Job was cancelled.", null);
      default ->
          throw new JobFailure(
              getJobID(),
              end.report(),
              loan.failure(id).orElseGet(() -> StackTraces.parse(end.failure(), userCode)));
    };
  }

  private JobExecutionResult finished(long runtimeMs) throws IOException, ClassNotFoundException {
    return resultForProgram(runtimeMs, finalAccumulators());
  }

  private JobExecutionResult resultForProgram(
      long runtimeMs, Map<String, OptionalFailure<Object>> accumulators) {
    var visible = new HashMap<>(accumulators);
    visible.keySet().removeIf(name -> name.startsWith(CachedStreams.ACCUMULATOR_PREFIX));
    return new JobExecutionResult(getJobID(), runtimeMs, visible);
  }

  /** Returns null if the job has not finished, or has no such accumulator. */
  final Object finalAccumulator(String name) throws IOException {
    if (finalAccumulators == null && status() != JobStatus.FINISHED) {
      return null;
    }
    try {
      OptionalFailure<Object> value = finalAccumulators().get(name);
      return value == null ? null : value.getUnchecked();
    } catch (ClassNotFoundException cause) {
      throw new IOException(cause);
    }
  }

  private Map<String, OptionalFailure<Object>> finalAccumulators()
      throws IOException, ClassNotFoundException {
    if (finalAccumulators == null) {
      List<byte[]> parts = session.call(new ProgramRequest().accumulators(id)).results();
      finalAccumulators = ProgramCalls.accumulators(parts, userCode);
    }
    return finalAccumulators;
  }

  private CompletableFuture<String> savepoint(Savepoint request) {
    return async(() -> session.call(new ProgramRequest().savepoint(request.jobId(id))).path());
  }

  private static <T> CompletableFuture<T> async(Callable<T> call) {
    CompletableFuture<T> future = new CompletableFuture<>();
    THREADS.execute(() -> {
      try {
        future.complete(call.call());
      } catch (Throwable failure) {
        future.completeExceptionally(failure);
      }
    });
    return future;
  }
}
