package weir.host.state;

import java.io.Closeable;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import weir.host.bridge.KeyValueStore;

/**
 * The working set of an operator's keyed state, bounded in bytes.
 *
 * <p>Entries are evicted only by {@link #makeRoom}, so callers must not hold on to one across that
 * call. Eviction is a clock with use counts: an entry that was used once goes before any entry that
 * is used again and again.
 */
final class StateCache {
  /** Entries outside the table that count towards the budget. */
  interface Spillable {
    /** Moves about half of the entries to the write buffer. */
    void spill();
  }

  private static final byte MAX_HEAT = 3;
  private static final long MAX_EVICTION_BYTES = 1 << 20;

  final KeyValueStore store;
  final WriteBuffer writes;
  private final MemoryBudget budget;
  private final long minShareBytes;
  private final EntryTable entries = new EntryTable();
  private final List<Spillable> timerQueues = new ArrayList<>();
  private long usedBytes;
  private long timerBytes;

  /** The keys of evicted entries. Null before the first eviction and once it has been dropped. */
  private KeyFilter evicted;

  private boolean hasEvicted;

  StateCache(KeyValueStore store, MemoryBudget budget, long minShareBytes) {
    this.store = store;
    this.writes = new WriteBuffer(store);
    this.budget = budget;
    this.minShareBytes = minShareBytes;
  }

  /** Takes a share of the budget until the result is closed. */
  Closeable open() {
    budget.addOperator();
    return () -> {
      writes.close();
      budget.removeOperator();
    };
  }

  /** False if the store has nothing under this key that the cache lacks. */
  boolean needsRead(CachedState state, byte[] key, int length) {
    return !state.complete
        && (state.hasUnseenEntries
            || evicted == null
            || evicted.mayContain(StoreKeys.hash(key, length)));
  }

  /** Returns the cell of a key that is present, or null. */
  Cell read(CachedState state, byte[] key, int length) {
    Cell cell = (Cell) find(state, key, length);
    if (cell == null) {
      if (!needsRead(state, key, length)) {
        return null;
      }
      state.coldReads++;
      cell = add(new Cell(state, Arrays.copyOf(key, length), store.get(key, length)));
    }
    return cell.value == null ? null : cell;
  }

  void write(CachedState state, byte[] key, int length, byte[] value, int valueLength) {
    Cell cell = (Cell) find(state, key, length);
    if (cell == null) {
      cell = addUnread(state, key, length);
    }
    long before = cell.weight();
    writes.beforeChange(cell);
    cell.overwrite(value, valueLength);
    usedBytes += cell.weight() - before;
  }

  void delete(CachedState state, byte[] key, int length) {
    Cell cell = (Cell) find(state, key, length);
    if (cell == null) {
      if (!needsRead(state, key, length)) {
        return;
      }
      cell = addUnread(state, key, length);
    }
    long before = cell.weight();
    writes.delete(cell);
    usedBytes += cell.weight() - before;
    emptied(cell);
  }

  /** Looks up an entry and counts that as a use. */
  Entry find(CachedState state, byte[] key, int length) {
    Entry entry = state.last;
    if (entry != null && StoreKeys.equal(entry.key, key, length)) {
      return entry;
    }
    entry = entries.get(key, length);
    if (entry != null) {
      if (entry.heat < MAX_HEAT && entry.heat++ == Entry.PREFETCHED) {
        state.coldReads++;
      }
      state.last = entry;
    }
    return entry;
  }

  boolean contains(byte[] key, int length) {
    return entries.get(key, length) != null;
  }

  <E extends Entry> E add(E entry) {
    entries.add(entry);
    usedBytes += entry.weight();
    entry.state.last = entry;
    return entry;
  }

  /** An entry without content is needed only to avoid a read. */
  void emptied(Entry entry) {
    if (!needsRead(entry.state, entry.key, entry.key.length)) {
      remove(entry);
    } else {
      entry.heat = 0;
    }
  }

  void remove(Entry entry) {
    entries.remove(entry);
    usedBytes -= entry.weight();
    if (entry.state.last == entry) {
      entry.state.last = null;
    }
  }

  void addTimerQueue(Spillable queue) {
    timerQueues.add(queue);
  }

  void account(long bytes) {
    usedBytes += bytes;
  }

  void accountTimers(long bytes) {
    usedBytes += bytes;
    timerBytes += bytes;
  }

  long usedBytes() {
    return usedBytes;
  }

  long limitBytes() {
    return budget.share();
  }

  /** Does not rely on the current share, which shrinks as the job's other operators open. */
  long preloadBytes() {
    return Math.min(minShareBytes, budget.share()) / 2;
  }

  void makeRoom() {
    if (usedBytes > budget.share()) {
      evict(budget.share());
    }
  }

  private Cell addUnread(CachedState state, byte[] key, int length) {
    Cell cell = new Cell(state, Arrays.copyOf(key, length), null);
    cell.stored = needsRead(state, key, length);
    return add(cell);
  }

  private void evict(long limit) {
    if (timerBytes > limit / 2) {
      timerQueues.forEach(Spillable::spill);
    }
    if (evicted != null && (evicted.isFull() || evicted.bytes() > limit / 3)) {
      usedBytes -= evicted.bytes();
      evicted = null;
    }
    long target = limit - Math.min(limit / 16, MAX_EVICTION_BYTES);
    while (usedBytes > target && !entries.isEmpty()) {
      for (Entry entry = entries.nextBucket(); entry != null; ) {
        Entry next = entry.next;
        // However hot it is, one huge map or list must not displace everything else.
        if (entry.heat > 0 && entry.weight() <= limit / 4) {
          entry.heat--;
        } else {
          evict(entry);
        }
        entry = next;
      }
    }
    // Also covers deleted keys whose reads the filter has prevented so far.
    writes.publish();
  }

  private void addToFilter(Entry entry) {
    if (!hasEvicted) {
      hasEvicted = true;
      evicted = new KeyFilter(budget.share() / 8);
      usedBytes += evicted.bytes();
    }
    if (evicted != null) {
      evicted.add(entry.hash);
    }
  }

  private void evict(Entry entry) {
    if (entry instanceof CellRange range) {
      range.cells.values().forEach(writes::writeBack);
    } else {
      writes.writeBack((Cell) entry);
    }
    if (!entry.state.hasUnseenEntries) {
      addToFilter(entry);
    }
    entry.state.complete = false;
    remove(entry);
  }
}
