package weir.host.state;

import java.io.IOException;
import java.util.Arrays;
import java.util.Collection;
import java.util.function.LongPredicate;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.util.function.BiFunctionWithException;

/** A state with one value for each key and namespace. */
abstract class SingleValueState<K, N, V> extends AbstractState<K, N, V> {
  final ValueCache values;

  SingleValueState(Binding<K, N, V> binding) {
    super(binding);
    values = new ValueCache(cache, cached);
  }

  public final V getInternal() throws IOException {
    ValueRecord record = currentRecord();
    return record == null
        ? null
        : serializer.deserialize(context.input(record.bytes, record.valueStart(), record.end()));
  }

  public final void updateInternal(V value) throws IOException {
    KeyBuilder<K> key = select();
    if (!key.hasKey()) {
      return;
    }
    DataOutputSerializer out = context.output();
    serializer.serialize(value, out);
    values.write(key.buffer(), key.length(), out.getSharedBuffer(), out.length());
  }

  @Override
  public final void clear() {
    KeyBuilder<K> key = select();
    values.delete(key.buffer(), key.length());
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
    while (stored.hasNext() && cache.usedBytes() < limit && !cache.values.isFull()) {
      Page.Item item = stored.next();
      values.load(item.key(), item.value(), 0);
    }
    return !stored.hasNext();
  }

  @Override
  final void expire(Page.Item stored, LongPredicate expired) {
    if (!expired.test(StoreKeys.readLong(stored.value(), 0))) {
      return;
    }
    ValueRecord record = values.read(stored.key(), stored.key().length);
    if (record != null && expired.test(StoreKeys.readLong(record.bytes, record.valueStart()))) {
      values.delete(stored.key(), stored.key().length);
    }
  }

  @Override
  final byte[] serializeForQuery() {
    ValueRecord record = currentRecord();
    return record == null
        ? null
        : Arrays.copyOfRange(record.bytes, record.valueStart(), record.end());
  }

  private ValueRecord currentRecord() {
    KeyBuilder<K> key = select();
    return values.read(key.buffer(), key.length());
  }
}
