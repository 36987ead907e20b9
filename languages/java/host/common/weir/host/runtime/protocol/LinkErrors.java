package weir.host.runtime.protocol;

import java.util.Arrays;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.commons.lang3.exception.ExceptionUtils;
import weir.host.library.RuntimeLibrary;

/** Recognizes classes that were compiled against other classes than those they run with. */
public final class LinkErrors {
  /** Packages of Flink's connectors and formats, which are not part of the runtime library. */
  private static final Pattern CONNECTOR =
      Pattern.compile(
          "org\\.apache\\.flink\\.(?:(?:streaming\\.|cdc\\.)?connectors?\\.(?!base\\.)(\\w+)"
              + "|formats\\.(\\w+)|(cdc|kinesis|kafka|avro|orc|hive))\\..*");

  /** The class that lacks a method or a superclass is not on the stack. */
  private static final Pattern SUBJECT = Pattern.compile("^(?:Receiver class|class) ([\\w$.]+) ");

  /** What ASM, Byte Buddy and the JDK say to code that was written for an older Java. */
  private static final Pattern NEWER_JAVA =
      Pattern.compile(
          "Unsupported class file major version|not supported by the current version of Byte Buddy"
              + "|Setting a Security Manager is not supported|getSubject is not supported");

  private LinkErrors() {}

  public static boolean isConnector(String className) {
    return CONNECTOR.matcher(className).matches();
  }

  /** Says which connector to upgrade, if one does not fit this version of Flink. */
  public static Optional<String> connectorAdvice(Throwable thrown) {
    return culprit(thrown).filter(LinkErrors::isConnector).map(LinkErrors::upgrade);
  }

  /** Says what to do if the program's code cannot run on this version of Java. */
  public static Optional<String> javaAdvice(Throwable thrown) {
    int java = Runtime.version().feature();
    String advice =
        "a library in the program does not support Java %d; upgrade it, or set java.home to an"
            + " older Java, such as 17";
    return ExceptionUtils.getThrowableList(thrown).stream()
        .filter(cause -> java > 17 && NEWER_JAVA.matcher(message(cause)).find())
        .findFirst()
        .map(cause -> advice.formatted(java));
  }

  /** As {@link #connectorAdvice} for any class of the program, or else {@link #javaAdvice}. */
  static Optional<String> advice(Throwable thrown) {
    return culprit(thrown).map(LinkErrors::upgrade).or(() -> javaAdvice(thrown));
  }

  /** Leaves out failed static initializers and native libraries, which a restart may cure. */
  static Optional<Throwable> find(Throwable thrown) {
    return ExceptionUtils.getThrowableList(thrown).stream()
        .filter(cause ->
            cause instanceof IncompatibleClassChangeError
                || cause instanceof VerifyError
                || cause instanceof ClassFormatError
                || cause instanceof NoClassDefFoundError && !message(cause).contains(" "))
        .findFirst();
  }

  static boolean concernsFlink(Throwable error) {
    return message(error).contains("org.apache.flink.");
  }

  /** A connector that is merely absent from the jar needs no upgrade. */
  private static boolean missesFlinkApi(Throwable error) {
    return concernsFlink(error)
        && !(error instanceof NoClassDefFoundError && isConnector(message(error)));
  }

  /** The innermost class from the program's jars, if it misses a part of Flink's API. */
  private static Optional<String> culprit(Throwable thrown) {
    ClassLoader library = LinkErrors.class.getClassLoader();
    return find(thrown).filter(LinkErrors::missesFlinkApi).stream()
        .flatMap(error ->
            Stream.concat(
                SUBJECT.matcher(message(error)).results().map(match -> match.group(1)),
                Arrays.stream(error.getStackTrace()).map(StackTraceElement::getClassName)))
        .filter(name -> library.getResource(name.replace('.', '/') + ".class") == null)
        .findFirst();
  }

  private static String upgrade(String className) {
    String flink = "Flink " + RuntimeLibrary.line();
    Matcher connector = CONNECTOR.matcher(className);
    if (!connector.matches()) {
      return ("the class %s was built for another version than %s; rebuild or upgrade the code"
              + " that has it, or choose the version with --flink")
          .formatted(className, flink);
    }
    String name =
        connector.group(2) != null
            ? connector.group(2) + " format"
            : Objects.requireNonNullElse(connector.group(1), connector.group(3)) + " connector";
    return "the %s in the program's jar was built for another version of Flink; upgrade it to a release for %s"
        .formatted(name, flink);
  }

  private static String message(Throwable error) {
    return Objects.toString(error.getMessage(), "").replace('/', '.');
  }
}
