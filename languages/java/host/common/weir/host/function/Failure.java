package weir.host.function;

/** Fails the job with its message. */
final class Failure extends RuntimeException {
  private static final long serialVersionUID = 1L;

  private final byte frame;

  private Failure(byte frame, String message) {
    super(message);
    this.frame = frame;
  }

  static Failure raised(String function, Throwable thrown) {
    return new Failure(
        Channel.ERROR, "function '" + function + "' raised " + Traces.explain(thrown));
  }

  /** A restart cannot fix it. */
  static Failure fatal(String function, String predicate) {
    return new Failure(Channel.FATAL, "Java function '" + function + "' " + predicate);
  }

  void send(Channel channel) {
    channel.send(frame, getMessage());
  }
}
