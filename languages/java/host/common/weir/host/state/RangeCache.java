package weir.host.state;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;

/** The maps or lists of one state that are large or only partly cached. */
final class RangeCache {
  /** The page size of Flink's RocksDB map iterator, which decides what an iterator observes. */
  static final int PAGE_ENTRIES = 128;

  private static final int LOAD_ENTRIES = 256;

  /** A list chunk is written again whenever it has grown, so chunks stay small. */
  private static final int CHUNK_BYTES = 4096;

  static final byte LIST_DELIMITER = ',';

  private final StateCache cache;
  private final CachedState state;

  RangeCache(StateCache cache, CachedState state) {
    this.cache = cache;
    this.state = state;
  }

  /** Returns the range whose prefix is at the start of {@code key}, or null. */
  CellRange find(byte[] key, int prefixLength) {
    return (CellRange) cache.find(state, key, prefixLength);
  }

  /** If it is {@code known}, the store has no entry that will not get a cell. */
  CellRange create(byte[] key, int prefixLength, boolean known) {
    return cache.add(new CellRange(state, Arrays.copyOf(key, prefixLength), known));
  }

  /** Returns the cell of a key that is present, or null. */
  Cell get(CellRange range, byte[] key) {
    Cell cell = range.cells.get(key);
    if (cell == null) {
      if (range.knows(key)) {
        return null;
      }
      cell = add(range, new Cell(state, key, cache.store.get(key, key.length)));
    }
    return cell.value == null ? null : cell;
  }

  /** Takes over both arrays. Values are replaced, not overwritten, because pages share them. */
  void put(CellRange range, byte[] key, byte[] value) {
    Cell cell = range.cells.get(key);
    setValue(range, cell == null ? addUnread(range, key) : cell, value, value.length);
  }

  /** Appends elements to the last chunk of a list. Returns false if a new chunk is needed. */
  boolean appendToTail(CellRange range, byte[] elements, int length) {
    Cell tail = range.tail;
    if (tail == null || length >= CHUNK_BYTES - tail.length) {
      return false;
    }
    cache.writes.beforeChange(tail);
    int end = tail.length + 1 + length;
    if (end > tail.value.length) {
      byte[] grown = Arrays.copyOf(tail.value, Math.min(end + end / 2, CHUNK_BYTES));
      setValue(range, tail, grown, tail.length);
    }
    tail.value[tail.length] = LIST_DELIMITER;
    System.arraycopy(elements, 0, tail.value, tail.length + 1, length);
    tail.length = end;
    return true;
  }

  /** Chunk numbers are never reused, so a new chunk needs no read and is not in the store. */
  void appendChunk(CellRange range, long chunk, byte[] elements) {
    range.tail = add(range, new Cell(state, StoreKeys.chunkKey(range.key, chunk), null));
    setValue(range, range.tail, elements, elements.length);
  }

  /** May remove the range from the cache. */
  void delete(CellRange range, byte[] key) {
    boolean known = range.knows(key);
    Cell cell = range.cells.get(key);
    if (cell == null) {
      if (known) {
        return;
      }
      cell = addUnread(range, key);
    }
    long before = cell.weight();
    cache.writes.delete(cell);
    account(range, cell.weight() - before);
    if (range.tail == cell) {
      range.tail = null;
    }
    if (known) {
      forget(range, cell);
    }
    if (range.cells.isEmpty()) {
      cache.emptied(range);
    }
  }

  /** Returns the entries from {@code from} on. Only the last page can be empty. */
  Page page(CellRange range, byte[] from, int maxEntries) {
    if (!range.reaches(from)) {
      restartKnownInterval(range, Arrays.equals(from, range.key) ? range.key : from);
    }
    List<Page.Item> items = new ArrayList<>();
    long bytes = 0;
    for (byte[] cursor = from; ; ) {
      for (Cell cell : cellsFrom(range, cursor)) {
        if (range.endsBy(cell.key)) {
          break;
        }
        items.add(new Page.Item(cell.key, cell.value, cell.length));
        bytes += cell.length;
        if (items.size() == maxEntries || bytes >= Page.MAX_BYTES) {
          return new Page(items, StoreKeys.successor(cell.key));
        }
      }
      if (range.knownTo == null) {
        return new Page(items, null);
      }
      cursor = range.knownTo;
      extendKnownInterval(range);
    }
  }

  /** Adds a cell that agrees with the store. */
  Cell add(CellRange range, Cell cell) {
    range.cells.put(cell.key, cell);
    account(range, CellRange.TREE_NODE_BYTES + cell.weight());
    return cell;
  }

  private static Collection<Cell> cellsFrom(CellRange range, byte[] from) {
    return (from.length == range.key.length ? range.cells : range.cells.tailMap(from)).values();
  }

  private void restartKnownInterval(CellRange range, byte[] from) {
    if (range.knownFrom != null) {
      // Deletions within the old interval have left no cells.
      cache.writes.publish();
    }
    range.knownFrom = from;
    range.knownTo = from;
  }

  private void extendKnownInterval(CellRange range) {
    byte[] from = range.knownTo;
    Page stored = Page.scan(cache.store, range.key, from, LOAD_ENTRIES);
    for (Page.Item item : stored.items()) {
      if (!range.cells.containsKey(item.key())) {
        add(range, new Cell(state, item.key(), item.value()));
      }
    }
    range.knownTo = stored.next();
    Map<byte[], Cell> added =
        range.knownTo == null ? range.cells.tailMap(from) : range.cells.subMap(from, range.knownTo);
    for (Cell absent : added.values().stream().filter(cell -> cell.value == null).toList()) {
      forget(range, absent);
    }
  }

  private Cell addUnread(CellRange range, byte[] key) {
    Cell cell = new Cell(state, key, null);
    cell.stored = !range.knows(key);
    return add(range, cell);
  }

  private void setValue(CellRange range, Cell cell, byte[] value, int length) {
    long before = cell.weight();
    cache.writes.beforeChange(cell);
    cell.value = value;
    cell.length = length;
    account(range, cell.weight() - before);
  }

  private void forget(CellRange range, Cell cell) {
    range.cells.remove(cell.key);
    account(range, -CellRange.TREE_NODE_BYTES - cell.weight());
  }

  private void account(CellRange range, long bytes) {
    range.cellBytes += bytes;
    cache.account(bytes);
  }
}
