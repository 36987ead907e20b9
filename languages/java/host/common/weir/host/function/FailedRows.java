package weir.host.function;

import java.util.HashMap;
import java.util.Map;
import weir.host.arrow.ArrowWriter;

/** The dead letters of a response ({@code engine/operators/src/python/failures.rs}). */
final class FailedRows {
  private final boolean isEnabled;
  private final Map<String, String> texts = new HashMap<>();

  FailedRows(boolean isEnabled) {
    this.isEnabled = isEnabled;
  }

  boolean isEnabled() {
    return isEnabled;
  }

  /** Throws a {@link Failure} unless the row becomes a dead letter. */
  void add(int row, String function, Throwable thrown) {
    if (thrown instanceof Failure failure) {
      throw failure;
    }
    Failure failure = Failure.raised(function, thrown);
    if (!isEnabled || !isAboutRow(thrown)) {
      throw failure;
    }
    // Viewers see the first line, so it must not quote data.
    String reason = "function '" + function + "' raised " + thrown.getClass().getName();
    texts.put(Integer.toString(row), reason + "\n" + failure.getMessage());
  }

  /** Missing code or memory would turn every row into a dead letter. */
  private static boolean isAboutRow(Throwable thrown) {
    return thrown instanceof Exception && !(thrown instanceof ClassNotFoundException)
        || thrown instanceof AssertionError
        || thrown instanceof StackOverflowError;
  }

  /** Returns the response with these results, and starts the next one. */
  byte[] finish(ArrowWriter results) {
    byte[] response = results.finish(texts);
    texts.clear();
    return response;
  }
}
