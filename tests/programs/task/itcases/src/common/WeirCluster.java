package org.apache.flink.weir;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.ServiceLoader;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.apache.flink.api.common.JobExecutionResult;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.JobStatus;
import org.apache.flink.api.common.JobSubmissionResult;
import org.apache.flink.api.dag.Pipeline;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.CacheSupportedPipelineExecutor;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.PipelineExecutor;
import org.apache.flink.core.execution.PipelineExecutorFactory;
import org.apache.flink.core.execution.PipelineExecutorServiceLoader;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.client.JobStatusMessage;
import org.apache.flink.runtime.executiongraph.ArchivedExecutionGraph;
import org.apache.flink.runtime.executiongraph.ErrorInfo;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobmaster.JobResult;
import org.apache.flink.runtime.messages.Acknowledge;
import org.apache.flink.runtime.resourcemanager.ResourceOverview;
import org.apache.flink.runtime.rest.handler.legacy.utils.ArchivedExecutionGraphBuilder;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.util.AbstractID;
import org.apache.flink.util.ExceptionUtils;
import org.apache.flink.util.OptionalFailure;
import org.apache.flink.util.SerializedValue;

/** The job operations of a MiniCluster, carried out by the Weir that runs this program. */
public class WeirCluster implements PipelineExecutorFactory, PipelineExecutorServiceLoader {
  private static final ClassLoader LOADER = WeirCluster.class.getClassLoader();
  private static final Map<JobID, JobClient> JOBS = new ConcurrentHashMap<>();

  /** Reserves a port on which nothing listens, so that REST calls are refused. */
  private static final Socket NO_REST = new Socket();

  private final Configuration configuration;
  private final Set<JobID> ownJobs = ConcurrentHashMap.newKeySet();
  private final Set<JobID> checkpointing = ConcurrentHashMap.newKeySet();

  public WeirCluster(Configuration configuration) {
    this.configuration = configuration;
  }

  /** Cancels what a test has left running. */
  static void cancelAll() {
    JOBS.values().forEach(WeirCluster::cancel);
  }

  @Override
  public PipelineExecutor getExecutor(Configuration ignored) {
    return new CacheSupportedPipelineExecutor() {
      @Override
      public CompletableFuture<JobClient> execute(
          Pipeline pipeline, Configuration settings, ClassLoader loader) throws Exception {
        return CompletableFuture.completedFuture(
            WeirCluster.this.execute(pipeline, settings, loader));
      }

      @Override
      public CompletableFuture<Set<AbstractID>> listCompletedClusterDatasetIds(
          Configuration settings, ClassLoader loader) throws Exception {
        return weir(settings).listCompletedClusterDatasetIds(settings, loader);
      }

      @Override
      public CompletableFuture<Void> invalidateClusterDataset(
          AbstractID stream, Configuration settings, ClassLoader loader) throws Exception {
        return weir(settings).invalidateClusterDataset(stream, settings, loader);
      }
    };
  }

  private static CacheSupportedPipelineExecutor weir(Configuration settings) {
    PipelineExecutorFactory weir =
        ServiceLoader.load(PipelineExecutorFactory.class, LOADER).stream()
            .filter(provider -> provider.type().getName().startsWith("weir."))
            .findAny()
            .orElseThrow()
            .get();
    return (CacheSupportedPipelineExecutor) weir.getExecutor(settings);
  }

  private JobClient execute(Pipeline pipeline, Configuration settings, ClassLoader loader)
      throws Exception {
    if (pipeline instanceof StreamGraph graph) {
      addClusterSettings(graph.getJobConfiguration());
    }
    JobClient job = weir(settings).execute(pipeline, settings, loader).get();
    return register(job.getJobID(), job);
  }

  /** Takes a JobGraph or a StreamGraph. Tests go on using its job ID. */
  protected CompletableFuture<JobSubmissionResult> submit(JobID id, Object graph) {
    try {
      if (graph instanceof JobGraph jobGraph) {
        addClusterSettings(jobGraph.getJobConfiguration());
        if (jobGraph.isCheckpointingEnabled()) {
          checkpointing.add(id);
        }
        Object job =
            Class.forName("weir.host.client.WeirExecutor")
                .getMethod("submit", JobGraph.class, Configuration.class, ClassLoader.class)
                .invoke(null, jobGraph, configuration, LOADER);
        register(id, (JobClient) job);
      } else {
        JobClient job = execute((Pipeline) graph, configuration, LOADER);
        ownJobs.remove(job.getJobID());
        register(id, job);
      }
      return CompletableFuture.completedFuture(new JobSubmissionResult(id));
    } catch (Exception cause) {
      return CompletableFuture.failedFuture(cause);
    }
  }

  private void addClusterSettings(Configuration job) {
    Configuration merged = new Configuration(configuration);
    merged.addAll(job);
    job.addAll(merged);
  }

  private JobClient register(JobID id, JobClient job) {
    JOBS.put(id, job);
    ownJobs.add(id);
    return job;
  }

  private static void cancel(JobClient job) {
    if (!job.getJobExecutionResult().isDone()) {
      job.cancel();
    }
  }

  public JobExecutionResult executeJobBlocking(JobGraph graph) throws Exception {
    JobID id = submit(graph.getJobID(), graph).get().getJobID();
    return requestJobResult(id).get().toJobExecutionResult(LOADER);
  }

  public CompletableFuture<JobResult> requestJobResult(JobID id) {
    JobClient job = JOBS.get(id);
    return job.getJobExecutionResult()
        .handleAsync((result, thrown) -> {
          ArchivedExecutionGraphBuilder graph = describe(id, job.getJobStatus().join());
          if (thrown == null) {
            graph.setSerializedUserAccumulators(serialize(result.getAllAccumulatorResults()));
          } else {
            Throwable failure = ExceptionUtils.stripCompletionException(thrown);
            Throwable cause = failure.getCause() == null ? failure : failure.getCause();
            graph.setFailureCause(new ErrorInfo(cause, System.currentTimeMillis()));
          }
          return JobResult.createFrom(graph.build());
        });
  }

  /** Has the job's state and accumulators, but no vertices. */
  public CompletableFuture<ArchivedExecutionGraph> getExecutionGraph(JobID id) {
    return getJobStatus(id)
        .thenCombine(
            JOBS.get(id).getAccumulators(),
            (state, values) ->
                describe(id, state).setSerializedUserAccumulators(serialize(values)).build());
  }

  private static ArchivedExecutionGraphBuilder describe(JobID id, JobStatus state) {
    return new ArchivedExecutionGraphBuilder().setJobID(id).setState(state);
  }

  private static Map<String, SerializedValue<OptionalFailure<Object>>> serialize(
      Map<String, Object> accumulators) {
    Map<String, SerializedValue<OptionalFailure<Object>>> serialized = new HashMap<>();
    for (Map.Entry<String, Object> entry : accumulators.entrySet()) {
      try {
        serialized.put(entry.getKey(), new SerializedValue<>(OptionalFailure.of(entry.getValue())));
      } catch (IOException cause) {
        throw new UncheckedIOException(cause);
      }
    }
    return serialized;
  }

  public CompletableFuture<JobStatus> getJobStatus(JobID id) {
    return JOBS.get(id).getJobStatus();
  }

  public CompletableFuture<Collection<JobStatusMessage>> listJobs() {
    return CompletableFuture.completedFuture(
        ownJobs.stream()
            .map(id -> new JobStatusMessage(id, id.toString(), getJobStatus(id).join(), 0))
            .toList());
  }

  public CompletableFuture<Acknowledge> cancelJob(JobID id) {
    return JOBS.get(id).cancel().thenApply(ignored -> Acknowledge.get());
  }

  public CompletableFuture<String> triggerSavepoint(
      JobID id, String directory, boolean cancel, SavepointFormatType format) {
    JobClient job = JOBS.get(id);
    if (!cancel) {
      return job.triggerSavepoint(directory, format);
    }
    // Flink lets no checkpoint follow this savepoint. On Weir, only a stop ensures that.
    return checkpointing.contains(id)
        ? job.stopWithSavepoint(false, directory, format)
        : job.triggerSavepoint(directory, format)
            .thenCompose(path -> job.cancel().thenApply(done -> path));
  }

  public CompletableFuture<String> stopWithSavepoint(
      JobID id, String directory, boolean drain, SavepointFormatType format) {
    return JOBS.get(id).stopWithSavepoint(drain, directory, format);
  }

  public CompletableFuture<ResourceOverview> getResourceOverview() {
    return CompletableFuture.completedFuture(ResourceOverview.empty());
  }

  public CompletableFuture<URI> getRestAddress() throws IOException {
    synchronized (NO_REST) {
      if (!NO_REST.isBound()) {
        NO_REST.bind(new InetSocketAddress(InetAddress.getByName("127.0.0.1"), 0));
      }
    }
    return CompletableFuture.completedFuture(
        URI.create("http://127.0.0.1:" + NO_REST.getLocalPort()));
  }

  public Configuration getConfiguration() {
    return configuration;
  }

  public void start() throws Exception {}

  public boolean isRunning() {
    return true;
  }

  public CompletableFuture<Void> closeAsync() {
    ownJobs.forEach(id -> cancel(JOBS.get(id)));
    return CompletableFuture.completedFuture(null);
  }

  @Override
  public String getName() {
    return "minicluster";
  }

  @Override
  public boolean isCompatibleWith(Configuration settings) {
    return true;
  }

  @Override
  public PipelineExecutorFactory getExecutorFactory(Configuration settings) {
    return this;
  }

  @Override
  public Stream<String> getExecutorNames() {
    return Stream.of(getName());
  }
}
