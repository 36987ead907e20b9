package weir.host.sql;

import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import weir.host.client.WeirException;

/**
 * A statement of a script, as {@code cli/src/code/program/kinds/sql.rs} describes it.
 *
 * @param key the key of a SET statement, or else null
 */
record Statement(String text, int line, int column, String key, String value) {
  static Statement of(JsonNode node) {
    return new Statement(
        node.path("text").asText(),
        node.path("line").asInt(),
        node.path("column").asInt(),
        node.path("key").textValue(),
        node.path("value").textValue());
  }

  /** The text at its place in the script, so that Flink's errors have the script's positions. */
  String inPlace() {
    return "\n".repeat(line - 1) + " ".repeat(column - 1) + text;
  }

  WeirException error(String message) {
    return new WeirException("line %d, column %d: %s".formatted(line, column, message));
  }
}
