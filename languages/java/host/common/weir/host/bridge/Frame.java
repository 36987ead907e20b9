package weir.host.bridge;

import java.util.Arrays;
import java.util.List;

/** One of the {@link Messages}, encoded, and the binary payloads that travel beside it. */
public record Frame(byte[] message, List<byte[]> payloads) {
  static Frame of(byte[][] parts) {
    return new Frame(parts[0], Arrays.asList(parts).subList(1, parts.length));
  }
}
