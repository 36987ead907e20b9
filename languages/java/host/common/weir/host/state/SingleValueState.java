package weir.host.state;

import java.io.IOException;
import java.util.Arrays;
import java.util.Collection;
import java.util.function.LongPredicate;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.util.function.BiFunctionWithException;

/** A state with one value for each key and namespace. */
abstract class SingleValueState<K, N, V> extends AbstractState<K, N, V> {
  SingleValueState(Binding<K, N, V> binding) {
    super(binding);
  }

  public final V getInternal() throws IOException {
    Cell cell = currentCell();
    return cell == null ? null : serializer.deserialize(context.input(cell.value, 0, cell.length));
  }

  public final void updateInternal(V value) throws IOException {
    KeyBuilder<K> key = select();
    DataOutputSerializer out = context.output();
    serializer.serialize(value, out);
    cache.write(cached, key.buffer(), key.length(), out.getSharedBuffer(), out.length());
  }

  @Override
  public final void clear() {
    KeyBuilder<K> key = select();
    cache.delete(cached, key.buffer(), key.length());
  }

  /** Merges the sources in order and the target last, as Flink's RocksDB backend does. */
  final void merge(
      N target, Collection<N> sources, BiFunctionWithException<V, V, V, Exception> function)
      throws Exception {
    if (sources == null) {
      return;
    }
    V merged = null;
    for (N source : sources) {
      if (source == null) {
        continue;
      }
      setCurrentNamespace(source);
      V value = getInternal();
      if (value != null) {
        clear();
        merged = merged == null ? value : function.apply(merged, value);
      }
    }
    if (merged != null) {
      setCurrentNamespace(target);
      V existing = getInternal();
      updateInternal(existing == null ? merged : function.apply(merged, existing));
    }
  }

  @Override
  final boolean preload(StateScan stored, long limit) {
    while (stored.hasNext() && cache.usedBytes() < limit) {
      Page.Item item = stored.next();
      cache.add(new Cell(cached, item.key(), item.value()));
    }
    return !stored.hasNext();
  }

  @Override
  final void expire(Page.Item stored, LongPredicate expired) {
    if (!expired.test(StoreKeys.readLong(stored.value(), 0))) {
      return;
    }
    Cell cell = cache.read(cached, stored.key(), stored.key().length);
    if (cell != null && expired.test(StoreKeys.readLong(cell.value, 0))) {
      cache.delete(cached, cell.key, cell.key.length);
    }
  }

  @Override
  final byte[] serializeForQuery() {
    Cell cell = currentCell();
    return cell == null ? null : Arrays.copyOf(cell.value, cell.length);
  }

  private Cell currentCell() {
    KeyBuilder<K> key = select();
    return cache.read(cached, key.buffer(), key.length());
  }
}
