package weir.host.bridge;

/** An error from Weir's side of the bridge, or the use of an object that Weir has closed. */
public final class BridgeException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  public BridgeException(String message) {
    super(message);
  }
}
