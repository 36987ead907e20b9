package weir.host.runtime;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.StateBackendOptions;
import org.apache.flink.configuration.StateChangelogOptions;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.runtime.executiongraph.ExecutionGraphID;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.JobVertexID;
import org.apache.flink.util.TemporaryClassLoaderContext;
import weir.host.bridge.Messages.AttemptVertex;
import weir.host.cdc.CdcMonitor;
import weir.host.cdc.CdcSource;
import weir.host.library.RuntimeLibrary;
import weir.host.python.PythonOperators;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Resources;
import weir.host.runtime.job.Restore;
import weir.host.runtime.job.UserLoader;
import weir.host.runtime.job.Vertex;
import weir.host.runtime.protocol.AttemptSpec;

/** Turns the description of an attempt into a {@link Job}. */
final class JobLoader {
  private JobLoader() {}

  static Job load(AttemptSpec spec, byte[] plan, UserLoader loader) throws IOException {
    JobGraph graph = readPlan(spec, plan, loader.asClassLoader());
    initializeFileSystems(spec, graph.getJobConfiguration());
    if (spec.pythonExecutable().isPresent()) {
      preparePython(spec, graph, loader.asClassLoader());
    }
    List<Vertex> vertices = new ArrayList<>();
    for (AttemptVertex vertex : spec.hostedVertices()) {
      JobVertex planned = graph.findVertexByID(JobVertexID.fromHexString(vertex.flinkId()));
      if (planned == null) {
        throw new SuppressRestartsException(
            new IOException("The job's plan has no vertex " + vertex.flinkId()));
      }
      var operators = vertex.operators().stream().map(AttemptSpec::operator).toList();
      vertices.add(
          new Vertex(
              planned, vertex.id(), vertex.parallelism(), vertex.maxParallelism(), operators));
    }
    Job job =
        new Job(
            spec,
            graph,
            vertices,
            loader,
            new Restore(spec, loader.asClassLoader()),
            new Resources(graph, spec.tempDir()),
            CachedFiles.fetch(graph, spec),
            new ExecutionGraphID(),
            monitor(graph, loader.asClassLoader()));
    job.restore().check(job);
    return job;
  }

  private static CdcMonitor monitor(JobGraph graph, ClassLoader loader) {
    TemporaryClassLoaderContext context = TemporaryClassLoaderContext.of(loader);
    try (context) {
      return new CdcMonitor(CdcSource.all(graph, loader));
    }
  }

  private static JobGraph readPlan(AttemptSpec spec, byte[] plan, ClassLoader loader) {
    try {
      JobGraph graph = Plan.read(plan, loader);
      graph.setJobID(Plan.jobId(spec.jobId()));
      graph.getJobConfiguration().set(StateChangelogOptions.ENABLE_STATE_CHANGE_LOG, false);
      graph.getJobConfiguration().set(CheckpointingOptions.ENABLE_UNALIGNED, false);
      // Flink creates the configured backend to divide managed memory. The library has no ForSt.
      String backend = graph.getJobConfiguration().get(StateBackendOptions.STATE_BACKEND);
      if ("forst".equalsIgnoreCase(backend)) {
        graph.getJobConfiguration().set(StateBackendOptions.STATE_BACKEND, "rocksdb");
      }
      if (graph.isCheckpointingEnabled() && !spec.checkpointing()) {
        throw new IOException("The program's sinks wait for checkpoints, but the job takes none.");
      }
      return graph;
    } catch (IOException cause) {
      throw new SuppressRestartsException(cause);
    }
  }

  private static void preparePython(AttemptSpec spec, JobGraph graph, ClassLoader loader)
      throws IOException {
    String python = spec.pythonExecutable().orElseThrow();
    PythonOperators.localize(graph, loader, python, spec.propertiesJson(), spec.tempDir());
  }

  /** The library applies Weir's S3 settings unless the program has its own. */
  static void initializeFileSystems(AttemptSpec spec, Configuration program) {
    spec.s3().endpoint().ifPresent(value -> System.setProperty("weir.s3.endpoint", value));
    spec.s3().region().ifPresent(value -> System.setProperty("weir.s3.endpoint.region", value));
    spec.s3().accessKeyId().ifPresent(value -> System.setProperty("weir.s3.access-key", value));
    spec.s3().secretAccessKey().ifPresent(key -> System.setProperty("weir.s3.secret-key", key));
    RuntimeLibrary.initializeFileSystems(program);
  }
}
