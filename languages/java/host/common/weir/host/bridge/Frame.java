package weir.host.bridge;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Arrays;
import java.util.List;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;

/** A control message between Weir and the JVM: a JSON header and binary payloads. */
public record Frame(JsonNode header, List<byte[]> payloads) {
  private static final ObjectMapper JSON = new ObjectMapper();

  /** Starts the header of a message of the given type. */
  public static ObjectNode header(String type) {
    return JSON.createObjectNode().put("type", type);
  }

  public static Frame of(JsonNode header, byte[]... payloads) {
    return new Frame(header, List.of(payloads));
  }

  public String type() {
    return header.path("type").asText();
  }

  static Frame decode(byte[][] parts) {
    try {
      return new Frame(JSON.readTree(parts[0]), Arrays.asList(parts).subList(1, parts.length));
    } catch (IOException cause) {
      throw new UncheckedIOException(cause);
    }
  }

  byte[][] encode() {
    byte[][] parts = new byte[payloads.size() + 1][];
    try {
      parts[0] = JSON.writeValueAsBytes(header);
    } catch (IOException cause) {
      throw new UncheckedIOException(cause);
    }
    for (int i = 0; i < payloads.size(); i++) {
      parts[i + 1] = payloads.get(i);
    }
    return parts;
  }
}
