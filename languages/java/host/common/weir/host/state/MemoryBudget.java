package weir.host.state;

/** The heap for keyed state, divided equally among the open keyed operators. Thread-safe. */
final class MemoryBudget {
  /** Applies if the heap is smaller than Weir's configuration assumes. */
  private static final double MAX_HEAP_FRACTION = 0.3;

  private static MemoryBudget process;

  private final long totalBytes;
  private int operators;
  private volatile long share;

  MemoryBudget(long totalBytes) {
    this.totalBytes = totalBytes;
    this.share = totalBytes;
  }

  /** The budget that all jobs in this JVM share. They all pass the same size. */
  static synchronized MemoryBudget ofProcess(long totalBytes) {
    if (process == null) {
      long heapBytes = (long) (Runtime.getRuntime().maxMemory() * MAX_HEAP_FRACTION);
      process = new MemoryBudget(Math.min(totalBytes, heapBytes));
    }
    return process;
  }

  synchronized void addOperator() {
    share = totalBytes / ++operators;
  }

  synchronized void removeOperator() {
    share = totalBytes / Math.max(1, --operators);
  }

  long share() {
    return share;
  }
}
