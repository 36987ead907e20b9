package weir.host.state;

/** The heap for a subtask's keyed state, divided equally among its keyed operators. */
final class MemoryBudget {
  private final long totalBytes;
  private int operators;
  private long share;

  MemoryBudget(long totalBytes) {
    this.totalBytes = totalBytes;
  }

  void addOperator() {
    share = totalBytes / ++operators;
  }

  long share() {
    return share;
  }
}
