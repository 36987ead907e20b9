package weir.host.table;

/** The table can run only in a script that is hosted as a whole. */
final class NeedsFlink extends RuntimeException {
  private static final long serialVersionUID = 1L;

  NeedsFlink(String reason) {
    super(reason);
  }
}
