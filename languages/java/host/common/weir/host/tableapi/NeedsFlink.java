package weir.host.tableapi;

/** The job has no equivalent script. The message is a clause for the user. */
final class NeedsFlink extends RuntimeException {
  private static final long serialVersionUID = 1L;

  NeedsFlink(String reason) {
    super(reason);
  }

  static NeedsFlink changed(String name) {
    return new NeedsFlink("'" + name + "' has changed since a query that depends on it was built");
  }
}
