package weir.host.runtime.io;

import java.util.concurrent.CompletableFuture;

/** Resumes a task that waits for input. Any thread may signal it, also needlessly. */
public final class Wakeup {
  private volatile CompletableFuture<Void> future = new CompletableFuture<>();

  public void signal() {
    future.complete(null);
  }

  public boolean isSignalled() {
    return future.isDone();
  }

  /** The task's thread calls this before it looks for work, so that it misses no signal. */
  public void reset() {
    if (future.isDone()) {
      future = new CompletableFuture<>();
    }
  }

  public CompletableFuture<Void> future() {
    return future;
  }
}
