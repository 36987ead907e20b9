package weir.host.python;

import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A Python exception, as its printed traceback describes it. */
public record PythonError(String traceback) {
  private static final String START = "Traceback (most recent call last):\n";
  private static final String FRAME = "\n  File \"";

  /** Beam puts the traceback of a function into the message of a Java exception. */
  private static final Pattern FROM_FUNCTION =
      Pattern.compile(
          "Error received from SDK harness for instruction \\S+: (Traceback .*?)(?:\n"
              + "\t(?:at|\\.\\.\\.) |\\z)",
          Pattern.DOTALL);

  private static final Pattern INTERNAL_FRAME =
      Pattern.compile(
          "(?m)^  File \"[^\"\n]*(?:apache_beam|pyflink/fn_execution)/.*\n(?:    .*\n)*+");
  private static final Pattern UNINDENTED = Pattern.compile("\n(?=\\S)");

  /** The exception of a Python function, if it is the last one in a message or stack trace. */
  public static Optional<PythonError> ofFunction(String text) {
    Matcher found = FROM_FUNCTION.matcher(text);
    // A script may catch the job's failure and raise another exception.
    if (!found.find() || text.indexOf("\n" + START, text.lastIndexOf("\n\tat ")) > found.end()) {
      return Optional.empty();
    }
    String own = INTERNAL_FRAME.matcher(found.group(1)).replaceAll("");
    return Optional.of(new PythonError(own.strip()));
  }

  /** The type and message of the exception, with advice where there is any. */
  public String summary() {
    return exception() + advice().map(text -> "\n" + text).orElse("");
  }

  Optional<String> advice() {
    return exception().startsWith("ModuleNotFoundError")
        ? Optional.of(
            "Add your own modules to 'pyFiles' in the property group"
                + " kinesis.analytics.flink.run.options (or pass --set python.files=PATH), and"
                + " packages to the requirements (set_python_requirements).")
        : Optional.empty();
  }

  /** False if the function failed before any of the user's code was called. */
  boolean hasFrames() {
    return traceback.contains(FRAME);
  }

  private String exception() {
    int frames = Math.max(traceback.lastIndexOf(FRAME) + 1, traceback.lastIndexOf(START));
    Matcher line = UNINDENTED.matcher(traceback);
    return line.find(frames) ? traceback.substring(line.end()) : traceback;
  }
}
