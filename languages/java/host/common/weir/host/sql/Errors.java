package weir.host.sql;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.util.function.RunnableWithException;
import weir.host.client.JobFailure;
import weir.host.client.WeirException;

/** Turns Flink's exceptions into messages that start with the position in the script. */
public final class Errors {
  private static final int CAUSES_MAX = 64;
  private static final Pattern POSITION =
      Pattern.compile("(?:[Aa]t|From) line (\\d+), column (\\d+)");
  private static final Pattern VALIDATOR_POSITION =
      Pattern.compile("(?:At|From) line \\d+, column \\d+(?: to line \\d+, column \\d+)?: ");

  /** The parser lists hundreds of tokens, and a factory error lists all of a table's options. */
  private static final Pattern DETAILS =
      Pattern.compile("\\s*(Was expecting one of:|(Table|Catalog) options are:).*", Pattern.DOTALL);

  private Errors() {}

  static void locate(Statement statement, RunnableWithException work) {
    try {
      work.run();
    } catch (Exception | LinkageError failure) {
      throw explain(statement, causes(failure));
    }
  }

  private static WeirException explain(Statement statement, List<Throwable> causes) {
    for (Throwable cause : causes) {
      if (cause instanceof JobFailure failure) {
        return statement.error(failure.report());
      }
      if (cause instanceof WeirException) {
        return statement.error(cause.getMessage());
      }
    }
    String text = summary(causes.get(0));
    String explained = VALIDATOR_POSITION.matcher(text).replaceAll("") + hint(text);
    Matcher position = POSITION.matcher(text);
    // A position before the statement refers to the text of a view or a computed column.
    if (position.find() && Integer.parseInt(position.group(1)) >= statement.line()) {
      return new WeirException(
          "line %s, column %s: %s".formatted(position.group(1), position.group(2), explained));
    }
    return statement.error(explained);
  }

  /** The messages of all causes, without repetitions and without a table's options. */
  public static String summary(Throwable failure) {
    List<String> messages = new ArrayList<>();
    for (Throwable cause : causes(failure)) {
      String message = DETAILS.matcher(describe(cause)).replaceFirst("").strip();
      if (messages.stream().noneMatch(earlier -> earlier.contains(message))) {
        messages.add(message);
      }
    }
    return String.join("\nCaused by: ", messages);
  }

  private static String describe(Throwable cause) {
    if (cause instanceof ClassNotFoundException || cause instanceof NoClassDefFoundError) {
      return "missing class " + String.valueOf(cause.getMessage()).replace('/', '.');
    }
    boolean isFlinks = cause.getClass().getName().matches("org\\.apache\\.(flink|calcite)\\..*");
    return isFlinks ? Objects.toString(cause.getMessage(), "") : cause.toString();
  }

  private static String hint(String text) {
    if (text.contains("Could not find any factory for identifier")) {
      return "\n"
          + "Add its jar with ADD JAR. Weir's built-in connectors and formats are not"
          + " available to a script that runs on Flink's planner. Installed connectors also"
          + " serve only native SQL; their jars are in connectors/lib under"
          + " java.library_dir.";
    }
    if (text.contains("missing class")) {
      return "\nCheck the class name, and add the jar that contains it with ADD JAR.";
    }
    return text.matches("(?s).*(NoSuchMethod|AbstractMethod|NoSuchField)Error.*")
        ? "\nA jar may be built for another Flink version; choose one with --flink."
        : "";
  }

  private static List<Throwable> causes(Throwable thrown) {
    List<Throwable> causes = new ArrayList<>();
    for (Throwable it = thrown; it != null && causes.size() < CAUSES_MAX; it = it.getCause()) {
      causes.add(it);
    }
    return causes;
  }
}
