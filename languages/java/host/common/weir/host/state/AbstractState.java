package weir.host.state;

import java.io.IOException;
import java.util.function.LongPredicate;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.queryablestate.client.state.serialization.KvStateSerializer;
import org.apache.flink.runtime.state.CompositeKeySerializationUtils;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.internal.InternalKvState;

/** The base of all keyed states. As on RocksDB, keys and values are identified by their bytes. */
abstract class AbstractState<K, N, V> implements InternalKvState<K, N, V> {
  /** A state's place in the cache, and its serializers after reconfiguration. */
  record Binding<K, N, V>(
      StateContext<K> context,
      CachedState cached,
      TypeSerializer<N> namespaces,
      TypeSerializer<V> values) {}

  final StateContext<K> context;
  final StateCache cache;
  final CachedState cached;
  final TypeSerializer<V> serializer;

  /** Null unless expired entries are deleted in the background. */
  TtlSweep sweep;

  private final TypeSerializer<N> namespaces;
  private final boolean keysHaveLengths;
  private KeyBuilder<K> keys;
  private N namespace;

  AbstractState(Binding<K, N, V> binding) {
    context = binding.context();
    cache = context.cache;
    cached = binding.cached();
    serializer = binding.values();
    namespaces = binding.namespaces();
    keys = context.currentKey;
    keysHaveLengths =
        CompositeKeySerializationUtils.isAmbiguousKeyPossible(context.keySerializer, namespaces);
  }

  /** Fills the cache with restored entries, up to {@code limit} bytes. True if all of them fit. */
  abstract boolean preload(StateScan stored, long limit);

  /** Deletes what has expired of an entry that the store has. The cache may have a newer value. */
  abstract void expire(Page.Item stored, LongPredicate expired) throws IOException;

  /** The current value in the format of queryable state, or null. */
  abstract byte[] serializeForQuery() throws Exception;

  /** Starts an operation, and returns the store key for the current key and namespace. */
  final KeyBuilder<K> select() {
    if (sweep != null) {
      sweep.onAccess();
    }
    cache.makeRoom();
    select(keys, namespace);
    return keys;
  }

  final void select(KeyBuilder<K> builder, N selected) {
    builder.select(cached.id, selected, namespaces, keysHaveLengths);
  }

  @Override
  public final TypeSerializer<K> getKeySerializer() {
    return context.keySerializer;
  }

  @Override
  public final TypeSerializer<N> getNamespaceSerializer() {
    return namespaces;
  }

  @Override
  public final TypeSerializer<V> getValueSerializer() {
    return serializer;
  }

  @Override
  public final void setCurrentNamespace(N namespace) {
    this.namespace = namespace;
  }

  /** For the task's thread only: Weir has no queryable state server. */
  @Override
  public final byte[] getSerializedValue(
      byte[] keyAndNamespace,
      TypeSerializer<K> safeKeys,
      TypeSerializer<N> safeNamespaces,
      TypeSerializer<V> safeValues)
      throws Exception {
    Tuple2<K, N> queried =
        KvStateSerializer.deserializeKeyAndNamespace(keyAndNamespace, safeKeys, safeNamespaces);
    N current = namespace;
    try {
      keys = new KeyBuilder<>(context.keySerializer, context.keyGroups);
      keys.setKey(
          queried.f0, KeyGroupRangeAssignment.assignToKeyGroup(queried.f0, context.maxParallelism));
      namespace = queried.f1;
      return serializeForQuery();
    } finally {
      keys = context.currentKey;
      namespace = current;
    }
  }

  /** Flink then leaves the clean-up of expired state to the backend, as it does with RocksDB. */
  @Override
  public final StateIncrementalVisitor<K, N, V> getStateIncrementalVisitor(int maxEntries) {
    throw new UnsupportedOperationException("Weir's state backend has no incremental visitor.");
  }
}
