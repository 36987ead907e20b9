package weir.host.state;

import java.io.IOException;
import java.io.UncheckedIOException;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.CompositeKeySerializationUtils;

/** Builds store keys in a reused buffer. A key is serialized once for all states. */
final class KeyBuilder<K> {
  private final TypeSerializer<K> serializer;
  private final DataOutputSerializer out = new DataOutputSerializer(64);
  private int keyEnd;

  KeyBuilder(TypeSerializer<K> serializer) {
    this.serializer = serializer;
  }

  /** Serializes the key at once, because the caller may modify or reuse it. */
  void setKey(K key, int keyGroup) {
    keyEnd = 0;
    out.clear();
    try {
      out.writeShort(keyGroup);
      out.writeInt(0);
      serializer.serialize(key, out);
    } catch (IOException cause) {
      throw new UncheckedIOException("Failed to serialize the current key.", cause);
    }
    keyEnd = out.length();
  }

  void setKeyGroup(int keyGroup) {
    StoreKeys.setKeyGroup(out.getSharedBuffer(), keyGroup);
  }

  /**
   * Completes the store key for a state and a namespace.
   *
   * @param withLengths Flink's format has lengths if both key and namespace vary in size
   */
  <N> void select(int stateId, N namespace, TypeSerializer<N> namespaces, boolean withLengths) {
    if (keyEnd == 0) {
      throw new IllegalStateException(
          "No key set. Keyed state is only accessible while a record or a timer is processed.");
    }
    out.setPosition(keyEnd);
    StoreKeys.setStateId(out.getSharedBuffer(), stateId);
    try {
      if (withLengths) {
        CompositeKeySerializationUtils.writeVariableIntBytes(keyEnd - StoreKeys.PREFIX_BYTES, out);
      }
      CompositeKeySerializationUtils.writeNameSpace(namespace, namespaces, out, withLengths);
    } catch (IOException cause) {
      throw new UncheckedIOException("Failed to serialize the current namespace.", cause);
    }
  }

  <T> void append(T userKey, TypeSerializer<T> userKeys) throws IOException {
    userKeys.serialize(userKey, out);
  }

  byte[] buffer() {
    return out.getSharedBuffer();
  }

  int length() {
    return out.length();
  }

  byte[] copy() {
    return out.getCopyOfBuffer();
  }
}
