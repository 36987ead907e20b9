package weir.host.runtime.protocol;

import java.io.InvalidClassException;
import java.util.List;
import org.apache.flink.runtime.throwable.ThrowableClassifier;
import org.apache.flink.runtime.throwable.ThrowableType;
import org.apache.flink.util.ExceptionUtils;
import org.apache.flink.util.StateMigrationException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import weir.host.bridge.BridgeException;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages.Decline;
import weir.host.bridge.Messages.Failure;
import weir.host.bridge.Messages.Report;
import weir.host.python.PythonError;

/** Messages to Weir that attempts and subtasks have in common. */
public final class Reports {
  public static final String MISSING_CLASS_ADVICE =
      ". Add the library that has this class to the program's jar.";

  private static final Logger LOG = LoggerFactory.getLogger(Reports.class);
  private static final int MAX_TRACE_CHARS = 32 * 1024;
  private static final int MAX_SUMMARY_CHARS = 1024;

  private Reports() {}

  /** Sends a message that no longer matters once Weir has closed the endpoint. */
  public static void send(Endpoint endpoint, Report message, byte[]... payloads) {
    try {
      endpoint.call(message, payloads);
    } catch (BridgeException closed) {
      LOG.debug("Weir did not accept the message {}", message.kind(), closed);
    }
  }

  public static void decline(Endpoint endpoint, long checkpoint, Throwable cause) {
    send(
        endpoint,
        new Report().decline(new Decline().checkpoint(checkpoint).reason(summary(cause))));
  }

  /**
   * Reports a failure with its stack trace.
   *
   * @param starting whether it happened before the operators were running
   */
  public static void failure(Endpoint endpoint, Throwable cause, boolean starting) {
    String trace = truncate(ExceptionUtils.stringifyException(cause), MAX_TRACE_CHARS);
    boolean isPlain = cause.getCause() == null && LinkErrors.advice(cause).isEmpty();
    String error = isPlain ? trace : summary(cause) + "\n" + trace;
    send(endpoint, new Report().failed(new Failure().error(error).fatal(isFatal(cause, starting))));
  }

  /** The root cause, on one line. */
  public static String summary(Throwable cause) {
    List<Throwable> chain =
        org.apache.commons.lang3.exception.ExceptionUtils.getThrowableList(cause);
    Throwable root = chain.get(chain.size() - 1);
    String text = root.toString();
    String exception = PythonError.ofFunction(text).map(PythonError::summary).orElse(text);
    String summary = truncate(exception.replaceAll("\\s*\\R\\s*", " "), MAX_SUMMARY_CHARS);
    boolean lacksLibrary =
        root instanceof ClassNotFoundException && LinkErrors.connectorAdvice(cause).isEmpty();
    return LinkErrors.advice(cause).map(advice -> advice + ". ").orElse("")
        + summary
        + (lacksLibrary ? MISSING_CLASS_ADVICE : "");
  }

  /** Whether a restart would fail in the same way. */
  private static boolean isFatal(Throwable cause, boolean starting) {
    return ThrowableClassifier.findThrowableOfThrowableType(
                cause, ThrowableType.NonRecoverableError)
            .isPresent()
        || has(cause, StateMigrationException.class)
        // Later, the error may be on a path that only a passing fault takes.
        || LinkErrors.find(cause).filter(it -> starting || LinkErrors.concernsFlink(it)).isPresent()
        || (starting && has(cause, ClassNotFoundException.class))
        || (starting && has(cause, InvalidClassException.class));
  }

  private static boolean has(Throwable cause, Class<? extends Throwable> type) {
    return ExceptionUtils.findThrowable(cause, type).isPresent();
  }

  private static String truncate(String text, int limit) {
    return text.length() <= limit ? text : text.substring(0, limit) + "...";
  }
}
