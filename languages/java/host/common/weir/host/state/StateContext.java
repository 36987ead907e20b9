package weir.host.state;

import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.KeyGroupRange;

/** What the states of one keyed backend share. */
final class StateContext<K> {
  final StateCache cache;
  final KeyGroupRange keyGroups;
  final int maxParallelism;
  final TypeSerializer<K> keySerializer;
  final KeyBuilder<K> currentKey;

  /** The number of the next list chunk. It is above those of all restored key groups. */
  long nextChunk;

  private final DataOutputSerializer out = new DataOutputSerializer(128);
  private final DataInputDeserializer in = new DataInputDeserializer();

  StateContext(
      StateCache cache,
      KeyGroupRange keyGroups,
      int maxParallelism,
      TypeSerializer<K> keySerializer,
      long nextChunk) {
    this.cache = cache;
    this.keyGroups = keyGroups;
    this.maxParallelism = maxParallelism;
    this.keySerializer = keySerializer;
    this.currentKey = new KeyBuilder<>(keySerializer, keyGroups);
    this.nextChunk = nextChunk;
  }

  /** Returns the shared output buffer, emptied. */
  DataOutputSerializer output() {
    out.clear();
    return out;
  }

  /** Returns the shared input view, set to {@code bytes[from..to)}. */
  DataInputDeserializer input(byte[] bytes, int from, int to) {
    in.setBuffer(bytes, from, to - from);
    return in;
  }

  StateScan scan(int stateId) {
    return new StateScan(cache.store, stateId, keyGroups);
  }
}
