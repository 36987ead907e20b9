package weir.host.state;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.HexFormat;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.CompositeKeySerializationUtils;
import org.apache.flink.runtime.state.KeyGroupRange;

/** Builds store keys in a reused buffer. A key is serialized once for all states. */
final class KeyBuilder<K> {
  /** Stands in for the key until one is set. No state is stored under it. */
  private static final byte[] NO_KEY = HexFormat.of().parseHex("c1f3a9d27be04c5e8d16b07f52e9a438");

  private final TypeSerializer<K> serializer;
  private final DataOutputSerializer out = new DataOutputSerializer(64);
  private final int firstKeyGroup;
  private int keyEnd;

  KeyBuilder(TypeSerializer<K> serializer, KeyGroupRange keyGroups) {
    this.serializer = serializer;
    this.firstKeyGroup = keyGroups.getStartKeyGroup();
  }

  /** Serializes the key at once, because the caller may modify or reuse it. */
  void setKey(K key, int keyGroup) {
    keyEnd = 0;
    try {
      writePrefix(keyGroup);
      serializer.serialize(key, out);
    } catch (IOException cause) {
      throw new UncheckedIOException("Failed to serialize the current key.", cause);
    }
    keyEnd = out.length();
  }

  /** Without a key, as in {@code open()}, RocksDB accepts writes but no record ever sees them. */
  boolean hasKey() {
    return keyEnd != 0;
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
    try {
      if (hasKey()) {
        out.setPosition(keyEnd);
      } else {
        writePrefix(firstKeyGroup);
        out.write(NO_KEY);
      }
      StoreKeys.setStateId(out.getSharedBuffer(), stateId);
      if (withLengths) {
        CompositeKeySerializationUtils.writeVariableIntBytes(
            out.length() - StoreKeys.PREFIX_BYTES, out);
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

  private void writePrefix(int keyGroup) throws IOException {
    out.clear();
    out.writeShort(keyGroup);
    out.writeInt(0);
  }
}
