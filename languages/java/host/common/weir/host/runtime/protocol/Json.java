package weir.host.runtime.protocol;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.stream.StreamSupport;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;

/** Reads the containers of {@link Messages}. */
final class Json {
  private Json() {}

  static <T> Optional<T> optional(JsonNode value, Function<JsonNode, T> content) {
    return value.isNull() ? Optional.empty() : Optional.of(content.apply(value));
  }

  static <T> List<T> list(JsonNode array, Function<JsonNode, T> element) {
    return StreamSupport.stream(array.spliterator(), false).map(element).toList();
  }

  static <T> Map<String, T> map(JsonNode object, Function<JsonNode, T> value) {
    Map<String, T> map = new HashMap<>();
    object.fieldNames().forEachRemaining(name -> map.put(name, value.apply(object.get(name))));
    return map;
  }
}
