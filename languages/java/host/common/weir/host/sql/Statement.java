package weir.host.sql;

import weir.host.bridge.Messages.SqlStatement;
import weir.host.client.WeirException;

/**
 * A statement of a script.
 *
 * @param key the key of a SET statement, or else null
 */
record Statement(String text, int line, int column, String key, String value) {
  static Statement of(SqlStatement message) {
    return new Statement(
        message.text(),
        message.line(),
        message.column(),
        message.key().orElse(null),
        message.value().orElse(null));
  }

  /** The text at its place in the script, so that Flink's errors have the script's positions. */
  String inPlace() {
    return "\n".repeat(line - 1) + " ".repeat(column - 1) + text;
  }

  WeirException error(String message) {
    return new WeirException("line %d, column %d: %s".formatted(line, column, message));
  }
}
