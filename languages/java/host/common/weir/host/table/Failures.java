package weir.host.table;

import java.util.Map;
import org.apache.flink.configuration.GlobalConfiguration;
import weir.host.library.NeedsFlink;
import weir.host.sql.Errors;

/** Turns a connector's exceptions into messages. */
final class Failures {
  private Failures() {}

  static String explain(JarTable table, Throwable failure) {
    String text = failure instanceof NeedsFlink ? failure.getMessage() : Errors.summary(failure);
    if (text.contains("Could not find any factory") || text.contains("missing class")) {
      text += "\nAdd its jar with ADD JAR. A connector jar cannot use Weir's built-in formats.";
    }
    for (Map.Entry<String, String> option : table.options().entrySet()) {
      if (GlobalConfiguration.isSensitive(option.getKey()) && !option.getValue().isEmpty()) {
        text = text.replace(option.getValue(), GlobalConfiguration.HIDDEN_CONTENT);
      }
    }
    return text;
  }
}
