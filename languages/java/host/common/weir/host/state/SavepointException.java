package weir.host.state;

import java.io.IOException;

/** A Flink savepoint cannot be read or does not fit the program. The message is for the user. */
public final class SavepointException extends IOException {
  private static final long serialVersionUID = 1L;

  SavepointException(String path, String reason) {
    super("Cannot restore from the Flink savepoint " + path + ": " + reason);
  }
}
