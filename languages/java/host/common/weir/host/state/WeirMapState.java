package weir.host.state;

import java.io.IOException;
import java.util.Iterator;
import java.util.Map;
import java.util.function.LongPredicate;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.base.MapSerializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.queryablestate.client.state.serialization.KvStateSerializer;
import org.apache.flink.runtime.state.internal.InternalMapState;

/** A map has a store entry for each user key. Its value begins with a flag for null. */
final class WeirMapState<K, N, U, V> extends CollectionState<K, N, Map<U, V>>
    implements InternalMapState<K, N, U, V> {
  private final TypeSerializer<U> userKeys;
  private final TypeSerializer<V> userValues;

  WeirMapState(Binding<K, N, Map<U, V>> binding) {
    super(binding);
    MapSerializer<U, V> map = (MapSerializer<U, V>) serializer;
    userKeys = map.getKeySerializer();
    userValues = map.getValueSerializer();
  }

  @Override
  public V get(U userKey) throws IOException {
    Page.Item entry = find(userKey);
    return entry == null ? null : readValue(entry.value());
  }

  @Override
  public boolean contains(U userKey) throws IOException {
    return find(userKey) != null;
  }

  @Override
  public void put(U userKey, V value) throws IOException {
    KeyBuilder<K> key = select();
    int prefixLength = key.length();
    key.append(userKey, userKeys);
    putEntry(key.copy(), prefixLength, value);
  }

  @Override
  public void putAll(Map<U, V> map) throws IOException {
    if (map != null) {
      for (Map.Entry<U, V> entry : map.entrySet()) {
        put(entry.getKey(), entry.getValue());
      }
    }
  }

  @Override
  public void remove(U userKey) throws IOException {
    KeyBuilder<K> key = select();
    int prefixLength = key.length();
    key.append(userKey, userKeys);
    removeEntry(key.copy(), prefixLength);
  }

  @Override
  public boolean isEmpty() {
    byte[] prefix = select().copy();
    return ranges.page(prefix, prefix, 1).items().isEmpty();
  }

  @Override
  public Iterator<Map.Entry<U, V>> iterator() {
    return new MapIterator<>(this, select().copy(), entry -> entry);
  }

  @Override
  public Iterable<Map.Entry<U, V>> entries() {
    return this::iterator;
  }

  @Override
  public Iterable<U> keys() {
    byte[] prefix = select().copy();
    return () -> new MapIterator<>(this, prefix, Map.Entry::getKey);
  }

  @Override
  public Iterable<V> values() {
    byte[] prefix = select().copy();
    return () -> new MapIterator<>(this, prefix, Map.Entry::getValue);
  }

  @Override
  void expire(Page.Item stored, LongPredicate expired) {
    if (!hasExpired(stored.value(), expired)) {
      return;
    }
    int prefixLength = prefixLength(stored);
    Page.Item entry = ranges.get(stored.key(), prefixLength);
    if (entry != null && hasExpired(entry.value(), expired)) {
      ranges.delete(stored.key(), prefixLength);
    }
  }

  @Override
  byte[] serializeForQuery() throws IOException {
    return isEmpty() ? null : KvStateSerializer.serializeMap(entries(), userKeys, userValues);
  }

  U readKey(byte[] storeKey, int prefixLength) throws IOException {
    return userKeys.deserialize(context.input(storeKey, prefixLength, storeKey.length));
  }

  V readValue(byte[] value) throws IOException {
    return value[0] != 0 ? null : userValues.deserialize(context.input(value, 1, value.length));
  }

  void putEntry(byte[] storeKey, int prefixLength, V value) throws IOException {
    if (!context.currentKey.hasKey()) {
      return;
    }
    DataOutputSerializer out = context.output();
    out.writeBoolean(value == null);
    if (value != null) {
      userValues.serialize(value, out);
    }
    ranges.put(storeKey, prefixLength, out.getCopyOfBuffer());
  }

  void removeEntry(byte[] storeKey, int prefixLength) {
    ranges.delete(storeKey, prefixLength);
  }

  private Page.Item find(U userKey) throws IOException {
    KeyBuilder<K> key = select();
    int prefixLength = key.length();
    key.append(userKey, userKeys);
    return ranges.get(key.copy(), prefixLength);
  }

  private static boolean hasExpired(byte[] value, LongPredicate expired) {
    return value[0] == 0 && expired.test(StoreKeys.readLong(value, 1));
  }
}
