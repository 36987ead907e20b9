package weir.host.state;

import java.util.Arrays;

/** A state with many store entries for each key and namespace. */
abstract class CollectionState<K, N, V> extends AbstractState<K, N, V> {
  final CollectionCache ranges;

  CollectionState(Binding<K, N, V> binding) {
    super(binding);
    ranges = new CollectionCache(cache, cached);
  }

  @Override
  public final void clear() {
    ranges.clear(select().copy());
  }

  @Override
  final boolean preload(StateScan stored, long limit) {
    Page.Item last = null;
    byte[] prefix = null;
    while (stored.hasNext() && cache.usedBytes() < limit && !cache.values.isFull()) {
      last = stored.next();
      if (prefix == null || !StoreKeys.startsWith(last.key(), prefix)) {
        prefix = Arrays.copyOf(last.key(), prefixLength(last));
      }
      ranges.preload(last, prefix.length);
    }
    if (stored.hasNext() && last != null) {
      ranges.stopPreloading(last, prefix.length);
    }
    return !stored.hasNext();
  }

  final int prefixLength(Page.Item stored) {
    return KeyOwner.read(context, getNamespaceSerializer(), stored.key()).length();
  }
}
