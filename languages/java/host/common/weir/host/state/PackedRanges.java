package weir.host.state;

import java.util.ArrayList;
import java.util.List;
import java.util.function.ObjIntConsumer;

/**
 * The small maps or lists of one state that are cached as a whole. Each is one record of the {@link
 * ValueLog}, whose value has its {@link PackedEntry entries} in key order.
 *
 * <p>All methods work on the range that was just {@linkplain #select selected}.
 */
final class PackedRanges {
  /** Each change copies the whole record. */
  private static final int MAX_BYTES = 512;

  private final StateCache cache;
  private final CachedState state;
  private final ValueCache records;
  private final ValueLog log;
  private final byte[] scratch = new byte[MAX_BYTES];

  private byte[] prefix;
  private int prefixLength;

  /** Null if the range has no record, and then no entries. */
  private ValueRecord record;

  private int start;
  private int end;

  PackedRanges(StateCache cache, CachedState state) {
    this.cache = cache;
    this.state = state;
    this.records = new ValueCache(cache, state);
    this.log = cache.values;
  }

  /** Selects the range with the first bytes of {@code key}. Returns whether it has a record. */
  boolean select(byte[] key, int length) {
    prefix = key;
    prefixLength = length;
    record = records.use(key, length);
    start = record == null ? 0 : record.valueStart();
    end = record == null ? 0 : record.end();
    return record != null;
  }

  /** Returns null if the key is absent. */
  Page.Item get(byte[] key) {
    int position = seek(key);
    return isAt(position, key) ? PackedEntry.read(record, position) : null;
  }

  /** Returns null if the range is empty. */
  Page.Item last() {
    for (int position = start; position < end; position = next(position)) {
      if (next(position) == end) {
        return PackedEntry.read(record, position);
      }
    }
    return null;
  }

  Page page(byte[] from, int maxEntries) {
    List<Page.Item> items = new ArrayList<>();
    for (int position = seek(from); position < end; position = next(position)) {
      Page.Item item = PackedEntry.read(record, position);
      items.add(item);
      if (items.size() == maxEntries) {
        return new Page(items, StoreKeys.successor(item.key()));
      }
    }
    return new Page(items, null);
  }

  /** Returns false, and changes nothing, if the range would become too large. */
  boolean put(Page.Item item) {
    int position = seek(item.key());
    if (isAt(position, item.key())) {
      return replace(position, next(position), item, flags(position) | PackedEntry.CHANGED);
    }
    return replace(position, position, item, PackedEntry.CHANGED | PackedEntry.UNWRITTEN);
  }

  /** As {@link #put}, for an entry of the store that follows all others. */
  boolean load(Page.Item stored) {
    return replace(end, end, stored, 0);
  }

  void delete(byte[] key) {
    int position = seek(key);
    if (!isAt(position, key)) {
      return;
    }
    if ((flags(position) & PackedEntry.UNWRITTEN) == 0) {
      cache.writes.delete(key);
    }
    // A range without entries is needed only to avoid a read.
    if (position == start && next(position) == end && !cache.needsRead(state, key, prefixLength)) {
      log.remove();
    } else {
      replace(position, next(position), null, 0);
    }
  }

  /** Removes the record, and hands its entries and their flags over. */
  void moveTo(ObjIntConsumer<Page.Item> target) {
    for (int position = start; position < end; position = next(position)) {
      target.accept(PackedEntry.read(record, position), flags(position));
    }
    if (record != null) {
      log.remove();
    }
  }

  /** Replaces the entries between two positions by {@code item}, or by nothing if it is null. */
  private boolean replace(int from, int to, Page.Item item, int flags) {
    long added =
        item == null
            ? 0
            : PackedEntry.HEADER_BYTES + (long) item.key().length - prefixLength + item.length();
    int before = from - start;
    if (before + added + end - to > MAX_BYTES) {
      return false;
    }
    int after = before + (int) added;
    int length = after + end - to;
    if (record != null) {
      System.arraycopy(record.bytes, start, scratch, 0, before);
      System.arraycopy(record.bytes, to, scratch, after, end - to);
    }
    if (item != null) {
      PackedEntry.write(scratch, before, item, prefixLength);
    }
    boolean wasChanged = record != null && log.isChanged();
    for (int position = 0;
        !wasChanged && position < length;
        position = PackedEntry.end(scratch, position)) {
      PackedEntry.setFlags(scratch, position, 0);
    }
    if (item != null) {
      PackedEntry.setFlags(scratch, before, flags);
    }
    int changed = wasChanged || flags != 0 ? ValueRecord.CHANGED : 0;
    records.put(prefix, prefixLength, scratch, length, ValueRecord.PACKED | changed);
    return true;
  }

  /** The position of the first entry that is not before this key. */
  private int seek(byte[] key) {
    int position = start;
    while (position < end && PackedEntry.compare(record.bytes, position, key, prefixLength) < 0) {
      position = next(position);
    }
    return position;
  }

  private boolean isAt(int position, byte[] key) {
    return position < end && PackedEntry.compare(record.bytes, position, key, prefixLength) == 0;
  }

  private int next(int position) {
    return PackedEntry.end(record.bytes, position);
  }

  private int flags(int position) {
    return log.isChanged() ? PackedEntry.flags(record.bytes, position) : 0;
  }
}
