package weir.host.state;

import java.io.IOException;
import java.io.UncheckedIOException;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.runtime.state.CompositeKeySerializationUtils;

/** The key and namespace in the first {@code length} bytes of a store key. */
record KeyOwner<K, N>(K key, N namespace, int length) {

  static <K, N> KeyOwner<K, N> read(
      StateContext<K> context, TypeSerializer<N> namespaces, byte[] storeKey) {
    TypeSerializer<K> keys = context.keySerializer;
    boolean withLengths = CompositeKeySerializationUtils.isAmbiguousKeyPossible(keys, namespaces);
    DataInputDeserializer in = context.input(storeKey, StoreKeys.PREFIX_BYTES, storeKey.length);
    try {
      K key = CompositeKeySerializationUtils.readKey(keys, in, withLengths);
      N namespace = CompositeKeySerializationUtils.readNamespace(namespaces, in, withLengths);
      return new KeyOwner<>(key, namespace, in.getPosition());
    } catch (IOException cause) {
      throw new UncheckedIOException("Failed to deserialize a stored key.", cause);
    }
  }
}
