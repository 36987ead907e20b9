package weir.host.state;

import java.util.Arrays;
import java.util.function.LongSupplier;

/**
 * Reads and writes the maps or lists of one state. A range is {@linkplain PackedRanges packed}
 * while it is small and wholly known, and else consists of {@linkplain RangeCache cells}.
 *
 * <p>A store key begins with the {@code prefixLength} bytes that identify its range.
 */
final class CollectionCache {
  private final StateCache cache;
  private final CachedState state;
  private final PackedRanges packed;
  private final RangeCache cells;

  CollectionCache(StateCache cache, CachedState state) {
    this.cache = cache;
    this.state = state;
    this.packed = new PackedRanges(cache, state);
    this.cells = new RangeCache(cache, state);
  }

  /** Returns null if the key is absent. */
  Page.Item get(byte[] key, int prefixLength) {
    CellRange range = select(key, prefixLength);
    if (range == null) {
      return packed.get(key);
    }
    Cell cell = cells.get(range, key);
    return cell == null ? null : new Page.Item(key, cell.value, cell.length);
  }

  /** Takes over both arrays. */
  void put(byte[] key, int prefixLength, byte[] value) {
    CellRange range = select(key, prefixLength);
    if (range != null || !packed.put(new Page.Item(key, value, value.length))) {
      cells.put(range == null ? unpack(key, prefixLength) : range, key, value);
    }
  }

  /** Appends serialized elements to a list. */
  void append(
      byte[] prefix, int prefixLength, byte[] elements, int length, LongSupplier nextChunk) {
    CellRange range = select(prefix, prefixLength);
    if (range == null) {
      Page.Item last = packed.last();
      Page.Item chunk =
          last == null
              ? new Page.Item(
                  StoreKeys.chunkKey(Arrays.copyOf(prefix, prefixLength), nextChunk.getAsLong()),
                  elements,
                  length)
              : extended(last, elements, length);
      if (packed.put(chunk)) {
        return;
      }
      range = unpack(prefix, prefixLength);
    }
    if (!cells.appendToTail(range, elements, length)) {
      cells.appendChunk(range, nextChunk.getAsLong(), Arrays.copyOf(elements, length));
    }
  }

  void delete(byte[] key, int prefixLength) {
    CellRange range = select(key, prefixLength);
    if (range == null) {
      packed.delete(key);
    } else {
      cells.delete(range, key);
    }
  }

  void clear(byte[] prefix) {
    for (byte[] from = prefix; from != null; ) {
      Page page = page(prefix, from, RangeCache.PAGE_ENTRIES);
      page.items().forEach(item -> delete(item.key(), prefix.length));
      from = page.next();
    }
  }

  /** Returns the entries from {@code from} on. Only the last page can be empty. May evict. */
  Page page(byte[] prefix, byte[] from, int maxEntries) {
    cache.makeRoom();
    CellRange range = select(prefix, prefix.length);
    return range == null ? packed.page(from, maxEntries) : cells.page(range, from, maxEntries);
  }

  /** Adds an entry of the store, all of whose predecessors were added. */
  void preload(Page.Item stored, int prefixLength) {
    CellRange range = cells.find(stored.key(), prefixLength);
    if (range == null) {
      packed.select(stored.key(), prefixLength);
      if (packed.load(stored)) {
        return;
      }
      range = unpack(stored.key(), prefixLength);
    }
    cells.add(range, new Cell(state, stored.key(), stored.value()));
  }

  /** Notes that the store may have more entries after the one that was preloaded last. */
  void stopPreloading(Page.Item last, int prefixLength) {
    CellRange range = select(last.key(), prefixLength);
    (range == null ? unpack(last.key(), prefixLength) : range).knownTo =
        StoreKeys.successor(last.key());
  }

  /** Returns the cells of a range, or null if it is now selected in {@link #packed}. */
  private CellRange select(byte[] key, int prefixLength) {
    CellRange range = cells.find(key, prefixLength);
    if (range != null
        || packed.select(key, prefixLength)
        || !cache.needsRead(state, key, prefixLength)) {
      return range;
    }
    return cells.create(key, prefixLength, false);
  }

  private CellRange unpack(byte[] key, int prefixLength) {
    CellRange range = cells.create(key, prefixLength, true);
    packed.moveTo((item, flags) -> {
      boolean isWritten = (flags & PackedEntry.UNWRITTEN) == 0;
      cells.add(range, new Cell(state, item.key(), isWritten ? item.value() : null));
      if ((flags & PackedEntry.CHANGED) != 0) {
        cells.put(range, item.key(), item.value());
      }
    });
    return range;
  }

  private static Page.Item extended(Page.Item chunk, byte[] elements, int length) {
    byte[] value = Arrays.copyOf(chunk.value(), chunk.length() + 1 + length);
    value[chunk.length()] = RangeCache.LIST_DELIMITER;
    System.arraycopy(elements, 0, value, chunk.length() + 1, length);
    return new Page.Item(chunk.key(), value, value.length);
  }
}
