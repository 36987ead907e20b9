package weir.host.state;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.VoidNamespace;

/** Prefetches single-value states without a namespace. Other store keys are not known ahead. */
final class ValuePrefetcher<K> implements KeyPrefetcher {
  private record Miss(ValueCache values, byte[] key) {}

  /** A state is prefetched while it has at least this many cold reads per batch. */
  private static final int MIN_COLD_READS = 32;

  private static final int MAX_KEYS = 4096;

  private final StateContext<K> context;
  private final KeyBuilder<K> builder;
  private final List<SingleValueState<K, VoidNamespace, ?>> states = new ArrayList<>();
  private final List<SingleValueState<K, VoidNamespace, ?>> active = new ArrayList<>();
  private final List<Miss> missing = new ArrayList<>();

  ValuePrefetcher(StateContext<K> context) {
    this.context = context;
    this.builder = new KeyBuilder<>(context.keySerializer, context.keyGroups);
  }

  void register(SingleValueState<K, VoidNamespace, ?> state) {
    states.add(state);
  }

  @Override
  public boolean wanted() {
    active.clear();
    for (SingleValueState<K, VoidNamespace, ?> state : states) {
      if (state.cached.coldReads >= MIN_COLD_READS) {
        active.add(state);
      }
      state.cached.coldReads = 0;
    }
    return !active.isEmpty();
  }

  @Override
  @SuppressWarnings("unchecked")
  public void add(Object key) {
    int keyGroup = KeyGroupRangeAssignment.assignToKeyGroup(key, context.maxParallelism);
    if (missing.size() >= MAX_KEYS || !context.keyGroups.contains(keyGroup)) {
      return;
    }
    builder.setKey((K) key, keyGroup);
    for (SingleValueState<K, VoidNamespace, ?> state : active) {
      state.select(builder, VoidNamespace.INSTANCE);
      if (state.values.misses(builder.buffer(), builder.length())) {
        missing.add(new Miss(state.values, builder.copy()));
      }
    }
  }

  @Override
  public void fetch() {
    if (missing.isEmpty()) {
      return;
    }
    int size = missing.stream().mapToInt(miss -> Integer.BYTES + miss.key.length).sum();
    ByteBuffer keys = ByteBuffer.allocate(size);
    missing.forEach(miss -> keys.putInt(miss.key.length).put(miss.key));
    ByteBuffer values = ByteBuffer.wrap(context.cache.store.multiGet(keys.array(), size));
    for (Miss miss : missing) {
      miss.values.load(miss.key, Page.readField(values), ValueRecord.PREFETCHED);
    }
    missing.clear();
  }
}
