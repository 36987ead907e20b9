package weir.host.function;

/** Says why a valid call can run only on Flink's operators. */
final class NeedsFlink extends RuntimeException {
  private static final long serialVersionUID = 1L;

  NeedsFlink(Object function, String predicate) {
    super("'" + function.getClass().getName() + "' " + predicate);
  }
}
