package weir.host.state;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.concurrent.RunnableFuture;
import java.util.stream.Stream;
import org.apache.flink.api.common.state.State;
import org.apache.flink.api.common.state.StateDescriptor;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.state.CheckpointStreamFactory;
import org.apache.flink.runtime.state.KeyGroupedInternalPriorityQueue;
import org.apache.flink.runtime.state.Keyed;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.PriorityComparable;
import org.apache.flink.runtime.state.SavepointResources;
import org.apache.flink.runtime.state.SnapshotResult;
import org.apache.flink.runtime.state.StateBackend.KeyedStateBackendParameters;
import org.apache.flink.runtime.state.StateSnapshotTransformer.StateSnapshotTransformFactory;
import org.apache.flink.runtime.state.heap.HeapPriorityQueueElement;
import org.apache.flink.util.FlinkRuntimeException;
import org.apache.flink.util.StateMigrationException;
import weir.host.bridge.KeyValueStore;

/** The keyed state and timers of one operator instance. */
class WeirKeyedStateBackend<K> extends KeyedBackendBase<K> {
  private final StateContext<K> context;
  private final StateRegistry<K> registry;
  private final StateKeys<K> stateKeys;

  WeirKeyedStateBackend(
      KeyedStateBackendParameters<K> parameters,
      ReadableConfig config,
      KeyValueStore store,
      MemoryBudget budget,
      long minShareBytes)
      throws IOException, StateMigrationException {
    this(
        parameters,
        config,
        new StateCache(store, budget, minShareBytes),
        RestoredKeyedState.restore(parameters, store, snapshots(parameters)));
  }

  private WeirKeyedStateBackend(
      KeyedStateBackendParameters<K> parameters,
      ReadableConfig config,
      StateCache cache,
      RestoredKeyedState<K> restored)
      throws IOException, StateMigrationException {
    super(parameters, restored.keySerializer(), config);
    context =
        new StateContext<>(
            cache, keyGroupRange, numberOfKeyGroups, keySerializer, restored.nextChunk());
    registry =
        new StateRegistry<>(context, restored.schemas(), snapshots(parameters), ttlTimeProvider);
    stateKeys = new StateKeys<>(context, registry);
    cancelStreamRegistry.registerCloseable(cache.open());
  }

  private static SerializerSnapshots snapshots(KeyedStateBackendParameters<?> parameters) {
    return new SerializerSnapshots(parameters.getEnv().getUserCodeClassLoader().asClassLoader());
  }

  KeyPrefetcher prefetcher() {
    return registry.prefetcher;
  }

  long cachedBytes() {
    return context.cache.usedBytes();
  }

  @Override
  void keySelected(K key, int keyGroup) {
    context.currentKey.setKey(key, keyGroup);
  }

  @Override
  public void setCurrentKeyGroupIndex(int keyGroup) {
    super.setCurrentKeyGroupIndex(keyGroup);
    context.currentKey.setKeyGroup(keyGroup);
  }

  /** The transformer is not needed: Flink uses it only for TTL, which {@link TtlSweep} covers. */
  @Override
  @SuppressWarnings("unchecked")
  public <N, V, E, S extends State, I extends S> I createOrUpdateInternalState(
      TypeSerializer<N> namespaces,
      StateDescriptor<S, V> descriptor,
      StateSnapshotTransformFactory<E> transformer)
      throws StateMigrationException {
    return (I) registry.state(namespaces, descriptor);
  }

  @Override
  public <T extends HeapPriorityQueueElement & PriorityComparable<? super T> & Keyed<?>>
      KeyGroupedInternalPriorityQueue<T> create(String name, TypeSerializer<T> serializer) {
    try {
      return registry.timers(name, serializer);
    } catch (StateMigrationException cause) {
      throw new FlinkRuntimeException(cause);
    }
  }

  @Override
  public <N> Stream<K> getKeys(String state, N namespace) {
    return stateKeys.keys(List.of(state), namespace);
  }

  /** Overrides a method of Flink 2. */
  public <N> Stream<K> getKeys(List<String> states, N namespace) {
    return stateKeys.keys(states, namespace);
  }

  @Override
  public <N> Stream<Tuple2<K, N>> getKeysAndNamespaces(String state) {
    return stateKeys.keysAndNamespaces(state);
  }

  @Override
  public int numKeyValueStateEntries() {
    return stateKeys.countEntries();
  }

  /** The returned task writes the changes to the store and seals the store's snapshot. */
  @Override
  public RunnableFuture<SnapshotResult<KeyedStateHandle>> snapshot(
      long checkpoint, long timestamp, CheckpointStreamFactory streams, CheckpointOptions options)
      throws IOException, StateMigrationException {
    if (options.getCheckpointType().isSavepoint()) {
      registry.sweeps().forEach(TtlSweep::beforeSavepoint);
    }
    KeyedMetadata metadata = registry.metadata();
    SnapshotResult<KeyedStateHandle> result =
        metadata.schemas().isEmpty()
            ? SnapshotResult.empty()
            : SnapshotResult.of(new WeirKeyedStateHandle(keyGroupRange, metadata.encode()));
    return new FutureTask<>(context.cache.writes.freeze(checkpoint)::writeInBackground, result);
  }

  @Override
  public void notifyCheckpointComplete(long checkpoint) {
    registry.sweeps().forEach(TtlSweep::onCheckpointComplete);
  }

  @Override
  public void notifyCheckpointAborted(long checkpoint) {
    context.cache.writes.checkpointAborted(checkpoint);
  }

  @Override
  public SavepointResources<K> savepoint() {
    throw new UnsupportedOperationException(
        "Weir does not write savepoints in Flink's canonical format.");
  }

  /** The backend keeps no reference to keys, namespaces, values or timers. */
  @Override
  public boolean isSafeToReuseKVState() {
    return true;
  }
}
