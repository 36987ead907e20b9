package weir.host.state;

import java.util.Arrays;

/** Reads and writes the single values of one state through the cache. */
final class ValueCache {
  private final StateCache cache;
  private final CachedState state;
  private final ValueLog log;

  /** A read and the following write of one record are a single use. */
  private long lastAddress = -1;

  ValueCache(StateCache cache, CachedState state) {
    this.cache = cache;
    this.state = state;
    this.log = cache.values;
    cache.addValueState(state);
  }

  /** Returns the record of a key that is present, or null. It is valid until the next access. */
  ValueRecord read(byte[] key, int length) {
    ValueRecord record = use(key, length);
    if (record == null) {
      if (!cache.needsRead(state, key, length)) {
        return null;
      }
      state.coldReads++;
      record = putStored(key, length, cache.store.get(key, length));
      lastAddress = log.address();
    }
    return record.isPresent() ? record : null;
  }

  void write(byte[] key, int length, byte[] value, int valueLength) {
    boolean stored =
        use(key, length) == null ? cache.needsRead(state, key, length) : log.isStored();
    int flags = ValueRecord.CHANGED | (stored ? ValueRecord.STORED : 0);
    put(key, length, value, valueLength, flags);
  }

  /** Sets the record of the key that was just {@linkplain #use used}. */
  void put(byte[] key, int length, byte[] value, int valueLength, int flags) {
    log.put(key, length, value, valueLength, flags);
    lastAddress = log.address();
  }

  void delete(byte[] key, int length) {
    boolean needsRead = cache.needsRead(state, key, length);
    boolean found = use(key, length) != null;
    if (found ? log.isStored() : needsRead) {
      cache.writes.delete(Arrays.copyOf(key, length));
    }
    if (needsRead) {
      putStored(key, length, null).setHeat(0);
    } else if (found) {
      log.remove();
    }
  }

  /** Whether a read of this key would go to the store. */
  boolean misses(byte[] key, int length) {
    return cache.needsRead(state, key, length) && log.find(key, length) == null;
  }

  /** Adds what the store has, or null, unless the key is cached. */
  void load(byte[] key, byte[] value, int heat) {
    if (log.find(key, key.length) == null) {
      putStored(key, key.length, value).setHeat(heat);
    }
  }

  private ValueRecord putStored(byte[] key, int length, byte[] value) {
    return value == null
        ? log.put(key, length, null, 0, 0)
        : log.put(key, length, value, value.length, ValueRecord.STORED);
  }

  /** Returns the cached record of a key, or null. */
  ValueRecord use(byte[] key, int length) {
    ValueRecord record = log.find(key, length);
    if (record != null && log.address() != lastAddress) {
      lastAddress = log.address();
      if (record.heat() == ValueRecord.PREFETCHED) {
        state.coldReads++;
      }
      record.setHeat(Math.min(record.heat() + 1, StateCache.MAX_HEAT));
    }
    return record;
  }
}
