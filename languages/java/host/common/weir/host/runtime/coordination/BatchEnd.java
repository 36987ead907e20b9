package weir.host.runtime.coordination;

import java.util.concurrent.CompletableFuture;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Vertex;

/** Counts the subtasks of a BATCH job that have processed all their input. */
final class BatchEnd {
  private final CompletableFuture<Void> reached = new CompletableFuture<>();
  private int remaining;

  BatchEnd(Job job) {
    remaining = job.vertices().stream().mapToInt(Vertex::parallelism).sum();
  }

  void subtaskEnded() {
    if (--remaining == 0) {
      reached.complete(null);
    }
  }

  CompletableFuture<Void> reached() {
    return reached;
  }
}
