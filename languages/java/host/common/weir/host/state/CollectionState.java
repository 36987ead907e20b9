package weir.host.state;

/** A state with many store entries for each key and namespace. */
abstract class CollectionState<K, N, V> extends AbstractState<K, N, V> {
  final RangeCache ranges;

  CollectionState(Binding<K, N, V> binding) {
    super(binding);
    ranges = new RangeCache(cache, cached);
  }

  @Override
  public final void clear() {
    ranges.clear(select().copy());
  }

  @Override
  final boolean preload(StateScan stored, long limit) {
    CellRange range = null;
    while (stored.hasNext() && cache.usedBytes() < limit) {
      Page.Item item = stored.next();
      if (range == null || !StoreKeys.startsWith(item.key(), range.key)) {
        range = ranges.forWrite(item.key(), prefixLength(item));
        range.knownFrom = range.key;
      }
      ranges.add(range, new Cell(cached, item.key(), item.value()));
    }
    if (stored.hasNext() && range != null) {
      range.knownTo = StoreKeys.successor(range.cells.lastKey());
    }
    return !stored.hasNext();
  }

  /** The range that a stored entry belongs to, or null if it has become empty. */
  final CellRange rangeOf(Page.Item stored) {
    return ranges.forRead(stored.key(), prefixLength(stored));
  }

  private int prefixLength(Page.Item stored) {
    return KeyOwner.read(context, getNamespaceSerializer(), stored.key()).length();
  }
}
