package weir.host.library;

/** Valid code can run only in a hosted job. The message is a clause for the user. */
public final class NeedsFlink extends RuntimeException {
  private static final long serialVersionUID = 1L;

  public NeedsFlink(String reason) {
    super(reason);
  }

  public NeedsFlink(Object function, String predicate) {
    this("'" + function.getClass().getName() + "' " + predicate);
  }
}
