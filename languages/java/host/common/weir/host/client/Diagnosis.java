package weir.host.client;

import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.client.program.ProgramInvocationException;
import org.apache.flink.util.ExceptionUtils;
import weir.host.library.RuntimeLibrary;
import weir.host.runtime.protocol.LinkErrors;
import weir.host.runtime.protocol.Reports;

/** Explains why a program's main() has failed, and how to fix it. */
final class Diagnosis {
  private static final Pattern CLASS_VERSION =
      Pattern.compile("(\\S+) has been compiled by .*?\\(class file version (\\d{1,4})");
  private static final Pattern ENTRY_POINT = Pattern.compile("entry point class '(.*?)'");

  private Diagnosis() {}

  static String describe(Throwable thrown, String program, boolean lacksProperties) {
    List<Throwable> causes =
        org.apache.commons.lang3.exception.ExceptionUtils.getThrowableList(thrown);
    for (Throwable cause : causes) {
      if (cause instanceof WeirException) {
        return cause.getMessage();
      }
    }
    Optional<String> hint =
        LinkErrors.connectorAdvice(thrown)
            .or(() -> LinkErrors.javaAdvice(thrown))
            .or(() -> hint(causes));
    if (thrown instanceof ProgramInvocationException && !isFromMain(thrown)) {
      return mainClassProblem(thrown, program, hint);
    }
    for (Throwable cause : causes) {
      if (cause instanceof JobFailure failure) {
        // The hint is more specific than the advice in the report.
        String report = failure.report();
        return hint.filter(text -> !report.contains(text))
            .map(text -> text + "\n" + report.replace(Reports.MISSING_CLASS_ADVICE, ""))
            .orElse(report);
      }
    }
    Throwable failure = isFromMain(thrown) ? thrown.getCause() : thrown;
    causes.forEach(Diagnosis::dropLauncherFrames);
    String summary = "the main() method of " + program + " threw an exception:";
    String advice = lacksProperties && hint.isEmpty() ? "\n" + RuntimeProperties.ADVICE : "";
    return hint.orElse(summary)
        + "\n"
        + ExceptionUtils.stringifyException(failure).strip()
        + advice;
  }

  static String ownEnvironment(String what) {
    return "the program creates its own "
        + what
        + ", which would run outside Weir; use"
        + " StreamExecutionEnvironment.getExecutionEnvironment()";
  }

  private static boolean isFromMain(Throwable thrown) {
    return thrown instanceof ProgramInvocationException
        && message(thrown).startsWith("The main method caused an error");
  }

  private static String mainClassProblem(Throwable thrown, String program, Optional<String> hint) {
    Matcher name = ENTRY_POINT.matcher(message(thrown));
    if (thrown.getCause() instanceof ClassNotFoundException && name.find()) {
      return "%s has no class %s; pass the main class's full name, with its package, to --class"
          .formatted(program, name.group(1));
    }
    if (message(thrown).contains("main(String[])") || message(thrown).contains("must be public")) {
      return "the main class of %s must be public and have a public static void main(String[]);"
              .formatted(program)
          + " choose another one with --class";
    }
    return hint.orElseGet(() -> ExceptionUtils.stringifyException(thrown).strip());
  }

  private static Optional<String> hint(List<Throwable> causes) {
    return causes.stream().map(Diagnosis::hint).filter(Objects::nonNull).findFirst();
  }

  private static String hint(Throwable cause) {
    String message = message(cause);
    Matcher version = CLASS_VERSION.matcher(message);
    if (cause instanceof UnsupportedClassVersionError && version.find()) {
      int needed = Integer.parseInt(version.group(2)) - 44;
      int running = Runtime.version().feature();
      return ("the class %s needs Java %d, but the JVM is Java %d; compile it with --release %d,"
              + " or set java.home to a newer Java")
          .formatted(version.group(1).replace('/', '.'), needed, running, running);
    }
    if ((cause instanceof ClassNotFoundException || cause instanceof NoClassDefFoundError)
        && message.matches("[\\w$./;\\[]+")) {
      return missingClass(message.replaceAll("^\\[*L(.*);$", "$1").replace('/', '.'));
    }
    if (cause instanceof IncompatibleClassChangeError && message.contains("org.apache.flink")) {
      return "the program does not match Flink's API; " + otherVersion();
    }
    if (message.contains("Could not find any factory for identifier")) {
      return "a connector or format is missing; bundle it in the jar, and merge META-INF/services"
          + " with the ServicesResourceTransformer of the Maven Shade plugin. Installed"
          + " connectors serve only native SQL scripts; their jars are in connectors/lib"
          + " under java.library_dir";
    }
    if (message.contains("LocalStreamEnvironment cannot be used")
        || message.contains("LocalEnvironment cannot be instantiated")) {
      return ownEnvironment("local execution environment");
    }
    if (message.contains("RemoteEnvironment cannot be instantiated")) {
      return ownEnvironment("remote execution environment");
    }
    if (message.contains("No execution.target specified")) {
      return ownEnvironment("execution environment");
    }
    return message.contains("Could not load RpcSystem") ? ownEnvironment("Flink cluster") : null;
  }

  private static String missingClass(String name) {
    String missing = "the class " + name + " is missing; ";
    if (LinkErrors.isConnector(name)) {
      return missing
          + "it belongs to a connector or format, which must be bundled in the jar (Maven scope"
          + " 'compile', not 'provided') in a version for Flink "
          + RuntimeLibrary.line();
    }
    if (name.startsWith("org.apache.flink.")) {
      return missing + otherVersion();
    }
    return missing + "bundle its library in the jar, for example with the Maven Shade plugin";
  }

  private static String otherVersion() {
    return "the program ran on Flink %s, but may be built for another version: choose one with --flink"
        .formatted(RuntimeLibrary.line());
  }

  /** The frames below main() say nothing about the program. */
  private static void dropLauncherFrames(Throwable failure) {
    StackTraceElement[] frames = failure.getStackTrace();
    int end = 0;
    while (end < frames.length && !frames[end].getMethodName().equals("callMainMethod")) {
      end++;
    }
    while (end > 0
        && frames[end - 1].getClassName().matches("(java\\.lang|jdk\\.internal)\\.reflect.*")) {
      end--;
    }
    failure.setStackTrace(Arrays.copyOf(frames, end));
  }

  private static String message(Throwable failure) {
    return Objects.toString(failure.getMessage(), "");
  }
}
