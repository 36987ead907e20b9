package weir.host.state;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.VoidNamespace;

/** Prefetches single-value states without a namespace. Other store keys are not known ahead. */
final class ValuePrefetcher<K> implements KeyPrefetcher {
  /** A state is prefetched while it has at least this many cold reads per batch. */
  private static final int MIN_COLD_READS = 32;

  private static final int MAX_KEYS = 4096;

  private final StateContext<K> context;
  private final KeyBuilder<K> builder;
  private final List<AbstractState<K, VoidNamespace, ?>> states = new ArrayList<>();
  private final List<AbstractState<K, VoidNamespace, ?>> active = new ArrayList<>();
  private final List<Cell> missing = new ArrayList<>();

  ValuePrefetcher(StateContext<K> context) {
    this.context = context;
    this.builder = new KeyBuilder<>(context.keySerializer);
  }

  void register(AbstractState<K, VoidNamespace, ?> state) {
    states.add(state);
  }

  @Override
  public boolean wanted() {
    active.clear();
    for (AbstractState<K, VoidNamespace, ?> state : states) {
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
    for (AbstractState<K, VoidNamespace, ?> state : active) {
      state.select(builder, VoidNamespace.INSTANCE);
      if (context.cache.needsRead(state.cached, builder.buffer(), builder.length())
          && !context.cache.contains(builder.buffer(), builder.length())) {
        missing.add(new Cell(state.cached, builder.copy(), null));
      }
    }
  }

  @Override
  public void fetch() {
    if (missing.isEmpty()) {
      return;
    }
    int size = missing.stream().mapToInt(cell -> Integer.BYTES + cell.key.length).sum();
    ByteBuffer keys = ByteBuffer.allocate(size);
    missing.forEach(cell -> keys.putInt(cell.key.length).put(cell.key));
    ByteBuffer values = ByteBuffer.wrap(context.cache.store.multiGet(keys.array(), size));
    for (Cell cell : missing) {
      byte[] value = Page.readField(values);
      if (!context.cache.contains(cell.key, cell.key.length)) {
        context.cache.add(new Cell(cell.state, cell.key, value)).heat = Entry.PREFETCHED;
      }
    }
    missing.clear();
  }
}
