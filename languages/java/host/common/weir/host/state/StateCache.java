package weir.host.state;

import java.io.Closeable;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import weir.host.bridge.KeyValueStore;

/**
 * The working set of an operator's keyed state, bounded in bytes.
 *
 * <p>Entries are evicted only by {@link #makeRoom}, so callers must not hold on to one across that
 * call. Eviction is a clock with use counts: an entry that was used once goes before any entry that
 * is used again and again. The records of the log have one clock, and ranges of cells another. Both
 * turn at the same speed.
 */
final class StateCache {
  /** Entries outside the table that count towards the budget. */
  interface Spillable {
    /** Moves about half of the entries to the write buffer. */
    void spill();
  }

  static final byte MAX_HEAT = 3;
  private static final long MAX_EVICTION_BYTES = 1 << 20;

  final KeyValueStore store;
  final WriteBuffer writes;
  final ValueLog values;
  private final Map<Integer, CachedState> valueStates = new HashMap<>();
  private final MemoryBudget budget;
  private final long minShareBytes;
  private final EntryTable entries = new EntryTable();
  private final List<Spillable> timerQueues = new ArrayList<>();
  private long rangeBytes;
  private long timerBytes;

  /** The keys of evicted entries. Null before the first eviction and once it has been dropped. */
  private KeyFilter evicted;

  private boolean hasEvicted;

  /** By how many revolutions the clock of the values is ahead. */
  private double valueLead;

  StateCache(KeyValueStore store, MemoryBudget budget, long minShareBytes) {
    this.store = store;
    this.writes = new WriteBuffer(store);
    this.values = writes.values;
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

  /** Looks up an entry and counts that as a use. */
  Entry find(CachedState state, byte[] key, int length) {
    Entry entry = state.last;
    if (entry != null && StoreKeys.equal(entry.key, key, length)) {
      return entry;
    }
    entry = entries.get(key, length);
    if (entry != null) {
      if (entry.heat < MAX_HEAT) {
        entry.heat++;
      }
      state.last = entry;
    }
    return entry;
  }

  <E extends Entry> E add(E entry) {
    entries.add(entry);
    rangeBytes += entry.weight();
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
    rangeBytes -= entry.weight();
    if (entry.state.last == entry) {
      entry.state.last = null;
    }
  }

  void addValueState(CachedState state) {
    valueStates.put(state.id, state);
  }

  void addTimerQueue(Spillable queue) {
    timerQueues.add(queue);
  }

  void account(long bytes) {
    rangeBytes += bytes;
  }

  void accountTimers(long bytes) {
    timerBytes += bytes;
  }

  long usedBytes() {
    return rangeBytes + timerBytes + values.bytes() + (evicted == null ? 0 : evicted.bytes());
  }

  long limitBytes() {
    return budget.share();
  }

  /** Does not rely on the current share, which shrinks as the job's other operators open. */
  long preloadBytes() {
    return Math.min(minShareBytes, budget.share()) / 2;
  }

  void makeRoom() {
    values.compact(2);
    if (exceeds(budget.share())) {
      evict(budget.share());
    }
  }

  private boolean exceeds(long limit) {
    return usedBytes() > limit || values.isFull();
  }

  private void evict(long limit) {
    boolean forgets = timerBytes > limit / 2;
    if (forgets) {
      timerQueues.forEach(Spillable::spill);
    }
    if (evicted != null && (evicted.isFull() || evicted.bytes() > limit / 3)) {
      evicted = null;
      forgets = true;
    }
    long target = limit - Math.min(limit / 16, MAX_EVICTION_BYTES);
    // However hot it is, one huge value, map or list must not displace everything else.
    long maxKeptBytes = limit / 4;
    while (exceeds(target) && !(entries.isEmpty() && values.isEmpty())) {
      if (values.compact(4)) {
        continue;
      }
      forgets = true;
      if (values.isEmpty() || !entries.isEmpty() && valueLead > 0) {
        valueLead = values.isEmpty() ? 0 : valueLead - 1.0 / entries.bucketCount();
        evictRanges(maxKeptBytes);
      } else {
        valueLead = entries.isEmpty() ? 0 : valueLead + 1.0 / values.segmentCount();
        values.evict(this::evictValue, maxKeptBytes);
      }
    }
    if (forgets) {
      // Also covers deleted keys whose reads the filter has prevented so far.
      writes.publish();
    }
  }

  private void evictRanges(long maxKeptBytes) {
    for (Entry entry = entries.nextBucket(); entry != null; ) {
      Entry next = entry.next;
      if (entry.heat > 0 && entry.weight() <= maxKeptBytes) {
        entry.heat--;
      } else {
        ((CellRange) entry).cells.values().forEach(writes::writeBack);
        noteEviction(entry.state, entry.hash);
        remove(entry);
      }
      entry = next;
    }
  }

  private void evictValue(ValueRecord record, int hash, boolean changed) {
    if (changed) {
      writes.put(record);
    }
    noteEviction(valueStates.get(StoreKeys.stateIdAt(record.bytes, record.keyStart())), hash);
  }

  private void noteEviction(CachedState state, int hash) {
    state.complete = false;
    if (state.hasUnseenEntries) {
      return;
    }
    if (!hasEvicted) {
      hasEvicted = true;
      evicted = new KeyFilter(budget.share() / 8);
    }
    if (evicted != null) {
      evicted.add(hash);
    }
  }
}
