package weir.host.client;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.dag.Pipeline;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.core.execution.CacheSupportedPipelineExecutor;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.util.AbstractID;
import weir.host.bridge.Messages.Explanation;
import weir.host.bridge.Messages.JobDescription;
import weir.host.bridge.Messages.ProgramReply;
import weir.host.bridge.Messages.ProgramRequest;
import weir.host.bridge.Messages.Restore;
import weir.host.bridge.Messages.TableJob;
import weir.host.runtime.CacheCheck;
import weir.host.runtime.LocalJobs;
import weir.host.runtime.Plan;
import weir.host.runtime.Unsupported;
import weir.host.state.FlinkSavepoint;
import weir.host.tableapi.TableJobs;

/** Turns a pipeline into a plan and a description, and has the command submit them. */
public final class WeirExecutor implements CacheSupportedPipelineExecutor {
  private final Session session;
  private final ClassLoader programCode;
  private final CachedStreams cachedStreams = new CachedStreams();

  WeirExecutor(Session session, ClassLoader programCode) {
    this.session = session;
    this.programCode = programCode;
  }

  /** Submits a job graph that was generated elsewhere, on behalf of the running main(). */
  public static JobClient submit(JobGraph graph, Configuration configuration, ClassLoader userCode)
      throws IOException {
    WeirExecutor executor = WeirExecutorFactory.activeExecutor();
    return executor.submit(graph, Map.of(), List.of(), null, configuration, userCode);
  }

  @Override
  public CompletableFuture<JobClient> execute(
      Pipeline pipeline, Configuration configuration, ClassLoader given) throws IOException {
    if (!(pipeline instanceof StreamGraph streamGraph)) {
      throw new WeirException(
          "the DataSet API is not supported; use the DataStream API with"
              + " 'execution.runtime-mode' = 'BATCH', or give a Beam pipeline the argument"
              + " --useDataStreamForBatch=true");
    }
    // Some environments, such as that of the DataStream V2 API, pass Flink's own class loader.
    ClassLoader userCode = given == StreamGraph.class.getClassLoader() ? programCode : given;
    List<String> warnings = GraphPreparation.prepare(streamGraph);
    boolean checksCaches =
        !"false".equalsIgnoreCase(configuration.getString(CacheCheck.SETTING, "true"));
    List<String> cached = checksCaches ? cachedStreams.addChecks(streamGraph) : List.of();
    Map<Integer, StreamNode> nodes = new HashMap<>();
    streamGraph.getStreamNodes().forEach(node -> nodes.put(node.getId(), node));
    JobGraph graph = streamGraph.getJobGraph(userCode, null);
    TableJob table = TableJobs.of(pipeline, configuration);
    AbstractJobClient job = submit(graph, nodes, warnings, table, configuration, userCode);
    cachedStreams.submitted(cached, job);
    return CompletableFuture.completedFuture(job);
  }

  /** No stream is stored, so Flink plans to compute each one again. */
  @Override
  public CompletableFuture<Set<AbstractID>> listCompletedClusterDatasetIds(
      Configuration configuration, ClassLoader userCode) {
    return CompletableFuture.completedFuture(Set.of());
  }

  @Override
  public CompletableFuture<Void> invalidateClusterDataset(
      AbstractID stream, Configuration configuration, ClassLoader userCode) {
    cachedStreams.invalidate(stream);
    return CompletableFuture.completedFuture(null);
  }

  String explain(TableJob table, ReadableConfig settings, String flinkPlan) {
    try {
      JobFiles files = new JobFiles(session, session.scratch());
      Explanation request = new Explanation().flinkPlan(flinkPlan).jars(files.jars(settings));
      request.table(table.needsProgramFiles(files.hasNestedJars()));
      return session.call(new ProgramRequest().explain(request)).text();
    } catch (IOException cause) {
      throw new UncheckedIOException(cause);
    }
  }

  private AbstractJobClient submit(
      JobGraph graph,
      Map<Integer, StreamNode> nodes,
      List<String> warnings,
      TableJob table,
      Configuration configuration,
      ClassLoader userCode)
      throws IOException {
    Path directory = Files.createTempDirectory(session.scratch(), "job-");
    JobFiles files = new JobFiles(session, directory);
    List<String> jars = files.jars(configuration);
    ClassLoader jobCode = files.classLoader(userCode);

    try {
      Unsupported.check(graph, jobCode);
    } catch (UnsupportedOperationException unsupported) {
      throw new WeirException(unsupported.getMessage());
    }
    Restore restore = restore(graph, jobCode);
    JobDescription job = new GraphDescription(graph, nodes, jobCode).describe();
    job.warnings(warnings).jars(jars).restore(restore);
    JobSettings.writeTo(job, graph, jobCode);
    if (table != null) {
      job.table(
          table.needsProgramFiles(files.hasNestedJars() || !graph.getUserArtifacts().isEmpty()));
    }
    Map<String, String> cached = files.distributedCache(graph);
    job.files(cached.values().stream().distinct().toList());
    byte[] plan = Plan.write(graph, cached);
    job.planPath(Files.write(directory.resolve("plan"), plan).toString());

    LocalJobs.Loan loan = LocalJobs.lend(plan, jobCode);
    try {
      System.out.flush();
      String id = session.call(new ProgramRequest().submit(job)).jobId();
      return new WeirJobClient(session, id, loan);
    } catch (RuntimeException refused) {
      loan.close();
      throw refused;
    }
  }

  /** Null without a savepoint. One of Flink can change the graph's maximum parallelisms. */
  private Restore restore(JobGraph graph, ClassLoader userCode) {
    SavepointRestoreSettings settings = graph.getSavepointRestoreSettings();
    if (!settings.restoreSavepoint()) {
      return null;
    }
    ProgramReply found = session.call(new ProgramRequest().locate(settings.getRestorePath()));
    Restore restore = new Restore().allowNonRestoredState(settings.allowNonRestoredState());
    if (!found.writtenByFlink()) {
      return restore.path(found.path());
    }
    try {
      FlinkSavepoint savepoint = FlinkSavepoint.load(found.path(), userCode);
      savepoint.applyTo(graph, settings.allowNonRestoredState());
      return restore.path(savepoint.path()).flinkCheckpointId(savepoint.checkpointId());
    } catch (IOException refused) {
      throw new WeirException(refused.getMessage());
    }
  }
}
