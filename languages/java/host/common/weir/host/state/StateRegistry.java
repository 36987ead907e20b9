package weir.host.state;

import java.io.IOException;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.state.AggregatingStateDescriptor;
import org.apache.flink.api.common.state.ReducingStateDescriptor;
import org.apache.flink.api.common.state.StateDescriptor;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.runtime.state.Keyed;
import org.apache.flink.runtime.state.PriorityComparable;
import org.apache.flink.runtime.state.VoidNamespace;
import org.apache.flink.runtime.state.VoidNamespaceSerializer;
import org.apache.flink.runtime.state.ttl.TtlStateFactory;
import org.apache.flink.runtime.state.ttl.TtlTimeProvider;
import org.apache.flink.util.FlinkRuntimeException;
import org.apache.flink.util.StateMigrationException;

/** Creates the states and timer queues of a keyed backend, and connects them to restored data. */
final class StateRegistry<K> {
  final ValuePrefetcher<K> prefetcher;

  private final StateContext<K> context;
  private final StateCatalog catalog;
  private final SchemaEvolution evolution;
  private final SerializerSnapshots snapshots;
  private final TtlTimeProvider clock;
  private final Map<String, AbstractState<K, ?, ?>> states = new LinkedHashMap<>();
  private final Map<String, TimerQueue<?>> queues = new HashMap<>();

  StateRegistry(
      StateContext<K> context,
      List<StateSchema> restored,
      SerializerSnapshots snapshots,
      TtlTimeProvider clock)
      throws StateMigrationException {
    this.context = context;
    this.catalog = new StateCatalog(context.keyGroups, restored);
    this.evolution = new SchemaEvolution(context, snapshots, clock);
    this.snapshots = snapshots;
    this.clock = clock;
    this.prefetcher = new ValuePrefetcher<>(context);
  }

  <N, V> AbstractState<K, ?, ?> state(
      TypeSerializer<N> namespaceSerializer, StateDescriptor<?, V> descriptor)
      throws StateMigrationException {
    String name = descriptor.getName();
    StateKind kind = StateKind.of(descriptor.getType());
    List<StateSchema> restored = catalog.restored(name, kind);
    if (states.containsKey(name)) {
      return states.get(name);
    }
    evolution.checkNoFailedMigration();
    CachedState cached = new CachedState(catalog.reserveId(name), restored.isEmpty());
    TypeSerializer<N> namespaces = evolution.namespaces(namespaceSerializer, restored);
    TypeSerializer<V> values = evolution.values(descriptor.getSerializer(), restored);
    AbstractState<K, N, ?> state =
        create(kind, new AbstractState.Binding<>(context, cached, namespaces, values), descriptor);
    catalog.register(name, kind, namespaces, values);
    states.put(name, state);
    if (!cached.complete) {
      // A small state then needs no reads of the store at all, as before the restore.
      cached.complete = state.preload(context.scan(cached.id), context.cache.preloadBytes());
      cached.hasUnseenEntries = !cached.complete;
    }
    if (descriptor.getTtlConfig().isEnabled()
        && TtlStateFactory.TtlSerializer.isTtlStateSerializer(descriptor.getSerializer())) {
      state.sweep = new TtlSweep(state, descriptor.getTtlConfig(), clock);
    }
    offerToPrefetcher(state);
    return state;
  }

  @SuppressWarnings("unchecked")
  <T extends PriorityComparable<? super T> & Keyed<?>> TimerQueue<T> timers(
      String name, TypeSerializer<T> serializer) throws StateMigrationException {
    List<StateSchema> restored = catalog.restored(name, StateKind.TIMERS);
    if (!queues.containsKey(name)) {
      TypeSerializer<T> timers = evolution.timers(serializer, restored);
      TimerQueue<T> queue =
          new TimerQueue<>(context, catalog.reserveId(name), timers, !restored.isEmpty());
      catalog.register(name, StateKind.TIMERS, null, timers);
      context.cache.addTimerQueue(queue);
      queues.put(name, queue);
    }
    return (TimerQueue<T>) queues.get(name);
  }

  /** Returns null if no state of this name is registered or restored. */
  @SuppressWarnings("unchecked")
  <N> TypeSerializer<N> namespacesOf(String name) {
    if (states.containsKey(name)) {
      return (TypeSerializer<N>) states.get(name).getNamespaceSerializer();
    }
    StateSchema schema = catalog.anyRestored(name);
    if (schema == null || schema.kind() == StateKind.TIMERS) {
      return null;
    }
    try {
      return snapshots.<N>decode(schema.namespaces(), "state '" + name + "'").restoreSerializer();
    } catch (StateMigrationException cause) {
      throw new FlinkRuntimeException(cause);
    }
  }

  Collection<AbstractState<K, ?, ?>> states() {
    return states.values();
  }

  List<TtlSweep> sweeps() {
    return states().stream().map(state -> state.sweep).filter(sweep -> sweep != null).toList();
  }

  KeyedMetadata metadata() throws IOException, StateMigrationException {
    evolution.checkNoFailedMigration();
    byte[] keys = SerializerSnapshots.encode(context.keySerializer.snapshotConfiguration());
    return new KeyedMetadata(keys, context.nextChunk, catalog.schemas());
  }

  @SuppressWarnings("unchecked")
  private void offerToPrefetcher(AbstractState<K, ?, ?> state) {
    if (state instanceof SingleValueState<?, ?, ?>
        && state.getNamespaceSerializer() instanceof VoidNamespaceSerializer) {
      prefetcher.register((SingleValueState<K, VoidNamespace, ?>) state);
    }
  }

  @SuppressWarnings("unchecked")
  private static <K, N, V> AbstractState<K, N, ?> create(
      StateKind kind, AbstractState.Binding<K, N, V> binding, StateDescriptor<?, V> descriptor) {
    return switch (kind) {
      case VALUE -> new WeirValueState<>(binding, descriptor.getDefaultValue());
      case LIST -> new WeirListState<>((AbstractState.Binding<K, N, List<Object>>) binding);
      case MAP -> new WeirMapState<>((AbstractState.Binding<K, N, Map<Object, Object>>) binding);
      case REDUCING ->
          new WeirReducingState<>(
              binding, ((ReducingStateDescriptor<V>) descriptor).getReduceFunction());
      case AGGREGATING ->
          new WeirAggregatingState<>(
              binding,
              ((AggregatingStateDescriptor<Object, V, Object>) descriptor).getAggregateFunction());
      case TIMERS -> throw new AssertionError("No state descriptor describes timers.");
    };
  }
}
