package weir.host.runtime.coordination;

import java.util.Set;
import java.util.concurrent.CompletableFuture;
import weir.host.runtime.job.Job;

/**
 * Holds back the commits of a BATCH job until all its other work is done. Such a job restarts from
 * the beginning, so a failure after an early commit would duplicate that output.
 */
final class BatchCommits {
  private final Set<Integer> working;
  private final CompletableFuture<Void> allowed = new CompletableFuture<>();
  private int remaining;

  BatchCommits(Job job) {
    working = job.isBatch() ? job.verticesBeforeCommits() : Set.of();
    remaining = working.stream().mapToInt(vertex -> job.vertex(vertex).parallelism()).sum();
  }

  void subtaskEnded(int vertex) {
    if (working.contains(vertex) && --remaining == 0) {
      allowed.complete(null);
    }
  }

  CompletableFuture<Void> allowed() {
    return allowed;
  }
}
