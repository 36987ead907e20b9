package weir.host.client;

import java.lang.reflect.Constructor;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.runtime.JobException;

/**
 * Rebuilds an exception from its printed stack trace, which is how Weir stores a job's failure.
 * Programs can then search the causes for a class or a message, as on Flink.
 */
final class StackTraces {
  private static final int CAUSES_MAX = 64;
  private static final Pattern HEADER =
      Pattern.compile("(?:^|\\s)((?:[\\w$]++\\.)*+[\\w$]++)(?=: |$)");
  private static final Pattern FRAME =
      Pattern.compile("\tat (?:\\S*/)?(\\S+)\\.([^.\\s]+)\\(([^:)]*)(?::(\\d{1,9}))?\\).*");

  private StackTraces() {}

  static Throwable parse(String trace, ClassLoader userCode) {
    String[] sections = trace.split("\nCaused by: ", CAUSES_MAX);
    Throwable cause = null;
    for (int i = sections.length - 1; i >= 0; i--) {
      String[] parts = sections[i].split("\n(?=\t(at |\\.\\.\\. |Suppressed: ))", 2);
      cause = instantiate(parts[0].stripTrailing(), cause, userCode);
      cause.setStackTrace(frames(parts.length > 1 ? parts[1] : ""));
    }
    return cause;
  }

  private static StackTraceElement[] frames(String lines) {
    List<StackTraceElement> frames = new ArrayList<>();
    for (String line : lines.split("\n")) {
      Matcher frame = FRAME.matcher(line);
      if (frame.matches()) {
        int number = frame.group(4) == null ? -1 : Integer.parseInt(frame.group(4));
        frames.add(new StackTraceElement(frame.group(1), frame.group(2), frame.group(3), number));
      }
    }
    return frames.toArray(StackTraceElement[]::new);
  }

  /** The first header may follow a prefix that says where the exception was thrown. */
  private static Throwable instantiate(String header, Throwable cause, ClassLoader userCode) {
    Matcher name = HEADER.matcher(header);
    while (name.find()) {
      try {
        var type = Class.forName(name.group(1), false, userCode).asSubclass(Throwable.class);
        String message = name.end() == header.length() ? null : header.substring(name.end() + 2);
        return construct(type, message, cause);
      } catch (ClassNotFoundException | ClassCastException notAnException) {
        continue;
      } catch (ReflectiveOperationException | RuntimeException | LinkageError notConstructible) {
        break;
      }
    }
    return new JobException(header, cause);
  }

  private static Throwable construct(
      Class<? extends Throwable> type, String message, Throwable cause)
      throws ReflectiveOperationException {
    Class<?>[][] signatures = {
      {String.class, Throwable.class}, {String.class}, {Object.class}, {Throwable.class}, {}
    };
    Object[][] arguments = {{message, cause}, {message}, {message}, {cause}, {}};
    for (int i = 0; i < signatures.length; i++) {
      Constructor<? extends Throwable> constructor;
      try {
        constructor = type.getDeclaredConstructor(signatures[i]);
      } catch (NoSuchMethodException absent) {
        continue;
      }
      if (!constructor.trySetAccessible()) {
        continue;
      }
      Throwable created = constructor.newInstance(arguments[i]);
      if (message == null || String.valueOf(created.getMessage()).contains(message)) {
        return cause == null || created.getCause() == cause ? created : created.initCause(cause);
      }
    }
    throw new NoSuchMethodException(type.getName() + " has no constructor for this message");
  }
}
