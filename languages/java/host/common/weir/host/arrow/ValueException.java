package weir.host.arrow;

/** A value that its column cannot hold. The message does not quote the value. */
public final class ValueException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  private final int column;
  private final String problem;

  ValueException(int column, String name, String problem) {
    super("column '" + name + "' has " + problem);
    this.column = column;
    this.problem = problem;
  }

  public int column() {
    return column;
  }

  /** A noun phrase, such as "a NULL map key". */
  public String problem() {
    return problem;
  }
}
