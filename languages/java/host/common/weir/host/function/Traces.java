package weir.host.function;

import java.util.Arrays;
import java.util.Objects;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.commons.lang3.StringUtils;
import org.apache.flink.table.api.ValidationException;
import weir.host.library.RuntimeLibrary;

/** Describes exceptions to the author of the code that has thrown them. */
public final class Traces {
  private static final int MAX_CAUSES = 8;
  private static final int MAX_FRAMES = 20;
  private static final int MAX_MESSAGE_CHARACTERS = 4000;

  private Traces() {}

  /** The exception and its causes, with the frames above Weir's own. */
  public static String explain(Throwable thrown) {
    return causes(thrown).map(Traces::withFrames).collect(Collectors.joining("\nCaused by: "))
        + advice(thrown);
  }

  /** As {@link #explain}, but Flink's validation errors are reduced to their messages. */
  static String summarize(Throwable thrown) {
    return causes(thrown)
            .map(cause ->
                cause instanceof ValidationException ? cause.getMessage() : withFrames(cause))
            .distinct()
            .collect(Collectors.joining("\n"))
        + advice(thrown);
  }

  private static Stream<Throwable> causes(Throwable thrown) {
    return Stream.iterate(thrown, Objects::nonNull, Throwable::getCause).limit(MAX_CAUSES);
  }

  private static String withFrames(Throwable thrown) {
    var text = new StringBuilder(StringUtils.abbreviate(thrown.toString(), MAX_MESSAGE_CHARACTERS));
    if (!(thrown instanceof ClassNotFoundException)) {
      Arrays.stream(thrown.getStackTrace())
          .takeWhile(frame -> !frame.getClassName().startsWith("weir.host."))
          .limit(MAX_FRAMES)
          .forEach(frame -> text.append("\n\tat ").append(frame));
    }
    return text.toString();
  }

  private static String advice(Throwable thrown) {
    if (thrown instanceof NoClassDefFoundError
        && thrown.getCause() instanceof ClassNotFoundException) {
      return "\nAdd the jar that has this class, or check that the code is built for Flink "
          + RuntimeLibrary.line()
          + ".";
    }
    return "";
  }
}
