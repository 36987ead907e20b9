package weir.host.runtime.coordination;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.common.io.InputFormat;
import org.apache.flink.core.io.InputSplit;
import org.apache.flink.core.io.InputSplitAssigner;
import org.apache.flink.core.io.InputSplitSource;
import org.apache.flink.runtime.jobgraph.InputOutputFormatContainer;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.operators.util.TaskConfig;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Vertex;

/** The central part of Flink's InputFormat and OutputFormat. Used on the master's thread. */
final class Formats {
  private final Job job;
  private final List<Vertex> vertices;
  private final Map<Integer, InputSplitAssigner> assigners = new HashMap<>();
  private final CompletableFuture<Void> allClosed = new CompletableFuture<>();
  private int open;
  private boolean reachedEnd = true;

  Formats(Job job) {
    this.job = job;
    vertices = job.vertices().stream().filter(Vertex::hasFormats).toList();
    open = vertices.stream().mapToInt(Vertex::parallelism).sum();
    if (open == 0) {
      allClosed.complete(null);
    }
  }

  void initialize() throws Exception {
    for (Vertex vertex : vertices) {
      // Initializing an output format can delete what the finished vertex has written.
      if (job.restore().isFinished(vertex)) {
        continue;
      }
      // Flink initializes output formats once. Only a job that starts over needs it again.
      boolean resumes =
          job.spec().attemptNumber() > 0 && job.restore().checkpointOf(vertex).isPresent();
      if (!resumes) {
        vertex.plan().initializeOnMaster(new Context(job, vertex));
      }
      InputSplitSource<?> splits =
          resumes ? inputFormat(vertex) : vertex.plan().getInputSplitSource();
      if (splits != null) {
        assigners.put(vertex.id(), assigner(splits, vertex.parallelism()));
      }
    }
  }

  /** Returns null if the vertex has none. */
  private InputFormat<?, ?> inputFormat(Vertex vertex) {
    InputOutputFormatContainer formats =
        new InputOutputFormatContainer(
            new TaskConfig(vertex.plan().getConfiguration()), job.loader());
    for (var entry : formats.getInputFormats().entrySet()) {
      InputFormat<?, ?> format = entry.getValue().getUserCodeObject();
      format.configure(formats.getParameters(entry.getKey()));
      return format;
    }
    return null;
  }

  InputSplit nextSplit(int vertex, int subtask) {
    return assigners.get(vertex).getNextInputSplit(null, subtask);
  }

  void closed(boolean subtaskReachedEnd) {
    reachedEnd &= subtaskReachedEnd;
    if (--open == 0) {
      allClosed.complete(null);
    }
  }

  CompletableFuture<Void> allClosed() {
    return allClosed;
  }

  /** Finalizes the output, unless the job was stopped and may continue later. */
  void finish() throws Exception {
    if (reachedEnd) {
      for (Vertex vertex : vertices) {
        vertex.plan().finalizeOnMaster(new Context(job, vertex));
      }
    }
  }

  private static <T extends InputSplit> InputSplitAssigner assigner(
      InputSplitSource<T> source, int parallelism) throws Exception {
    return source.getInputSplitAssigner(source.createInputSplits(parallelism));
  }

  private record Context(Job job, Vertex vertex)
      implements JobVertex.InitializeOnMasterContext, JobVertex.FinalizeOnMasterContext {
    @Override
    public ClassLoader getClassLoader() {
      return job.loader();
    }

    @Override
    public int getExecutionParallelism() {
      return vertex.parallelism();
    }

    @Override
    public int getFinishedAttempt(int subtask) {
      return job.spec().attemptNumber();
    }
  }
}
