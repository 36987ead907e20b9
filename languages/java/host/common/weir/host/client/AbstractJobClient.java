package weir.host.client;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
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
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.util.OptionalFailure;
import org.apache.flink.util.concurrent.ExecutorThreadFactory;
import weir.host.bridge.Frame;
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
      session.call(request("cancel"));
      return CompletableFuture.completedFuture(null);
    } catch (RuntimeException failure) {
      return CompletableFuture.failedFuture(failure);
    }
  }

  @Override
  public CompletableFuture<String> stopWithSavepoint(
      boolean advanceToEndOfEventTime, String directory, SavepointFormatType format) {
    return savepoint(request("stop").put("drain", advanceToEndOfEventTime), directory);
  }

  @Override
  public CompletableFuture<String> triggerSavepoint(String directory, SavepointFormatType format) {
    return savepoint(request("savepoint"), directory);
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
    return async(
        () -> {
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
    return session.call(request("call"), request).payloads().get(0);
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
    String state = session.call(request("status")).header().path("state").asText();
    return switch (state) {
      case "CREATED", "SCHEDULING" -> JobStatus.CREATED;
      case "STOPPING" -> JobStatus.RUNNING;
      default -> JobStatus.valueOf(state);
    };
  }

  private JobExecutionResult awaitResult()
      throws JobExecutionException, IOException, ClassNotFoundException {
    JsonNode end = session.call(request("wait")).header();
    return switch (end.path("state").asText()) {
      case "FINISHED" -> finished(end.path("runtime_ms").asLong());
      case "CANCELED" -> throw new JobCancellationException(getJobID(), "Job was cancelled.", null);
      default ->
          throw new JobFailure(
              getJobID(),
              end.path("report").asText(),
              loan.failure(id)
                  .orElseGet(() -> StackTraces.parse(end.path("failure").asText(), userCode)));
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
      Frame reply = session.call(request("accumulators"));
      finalAccumulators = ProgramCalls.accumulators(reply.payloads(), userCode);
    }
    return finalAccumulators;
  }

  private CompletableFuture<String> savepoint(ObjectNode request, String directory) {
    request.put("directory", Objects.toString(directory, ""));
    return async(() -> session.call(request).header().path("path").asText());
  }

  private ObjectNode request(String type) {
    return Frame.header(type).put("job_id", id);
  }

  private static <T> CompletableFuture<T> async(Callable<T> call) {
    CompletableFuture<T> future = new CompletableFuture<>();
    THREADS.execute(
        () -> {
          try {
            future.complete(call.call());
          } catch (Throwable failure) {
            future.completeExceptionally(failure);
          }
        });
    return future;
  }
}
