package weir.host.client;

/** An error whose message is complete for the user, and whose stack trace would not help. */
public final class WeirException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  public WeirException(String message) {
    super(message);
  }
}
