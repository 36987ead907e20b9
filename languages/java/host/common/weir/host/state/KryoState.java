package weir.host.state;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.java.typeutils.runtime.kryo.KryoSerializerSnapshot;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.StreamStateHandle;

/**
 * Finds state that is serialized with Kryo. Flink 2 has another version of Kryo than Flink 1, but
 * its compatibility check accepts the old bytes, which it may then read as null.
 *
 * <p>A serializer snapshot contains the class names of all nested ones, and precedes the entries of
 * a state file. Searching for the name needs neither the user's classes nor a registered state.
 */
final class KryoState {
  private static final int MAX_HEADER_BYTES = 4 << 20;

  private KryoState() {}

  static boolean isIn(OperatorSubtaskState state) throws IOException {
    List<StreamStateHandle> files = new ArrayList<>(state.getManagedOperatorState());
    for (KeyedStateHandle keyed : state.getManagedKeyedState()) {
      if (keyed instanceof WeirKeyedStateHandle own && namesKryo(own.metadata())) {
        return true;
      } else if (keyed instanceof StreamStateHandle file) {
        files.add(file);
      }
    }
    for (StreamStateHandle file : files) {
      try (InputStream in = file.openInputStream()) {
        if (namesKryo(in.readNBytes(MAX_HEADER_BYTES))) {
          return true;
        }
      }
    }
    return false;
  }

  private static boolean namesKryo(byte[] bytes) {
    return new String(bytes, StandardCharsets.ISO_8859_1)
        .contains(KryoSerializerSnapshot.class.getName());
  }
}
