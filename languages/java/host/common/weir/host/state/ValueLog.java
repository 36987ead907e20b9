package weir.host.state;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/**
 * Cached single values and packed ranges, in a queue of byte arrays that the garbage collector need
 * not trace.
 *
 * <p>Records before the last {@link #takeChanges} are frozen: a change appends a new record. Memory
 * is reclaimed at the oldest segment, whose live records are appended again or evicted.
 */
final class ValueLog {
  /** Receives a record that leaves the log. */
  interface Eviction {
    void accept(ValueRecord record, int hash, boolean changed);
  }

  private static final class Segment {
    byte[] bytes;
    int frozenEnd;
    int end;
  }

  /** Keeps a segment below the size that G1 allocates as a humongous object. */
  private static final int OFFSET_BITS = 17;

  /** Leaves room for the array's header, so that segments fill a G1 region. */
  private static final int MAX_SEGMENT_BYTES = (1 << OFFSET_BITS) - 64;

  private static final int MIN_SEGMENT_BYTES = 512;
  private static final int MAX_SEGMENTS = 1 << AddressIndex.ADDRESS_BITS - OFFSET_BITS;

  private final AddressIndex index = new AddressIndex();
  private ValueRecord current = new ValueRecord();

  /** A ring of the segments with the numbers from {@code oldest} to before {@code next}. */
  private Segment[] segments = new Segment[16];

  private long oldest;
  private long next;
  private long firstUnfrozen;
  private long segmentBytes;
  private long deadBytes;

  /** The results of the last lookup. */
  private int hash;

  private int slot;
  private long address;

  /** Returns the record of a key, or null. It is valid until the next call that takes a key. */
  ValueRecord find(byte[] key, int length) {
    hash = StoreKeys.hash(key, length);
    for (slot = index.first(hash); slot != AddressIndex.NONE; slot = index.next(slot)) {
      select(index.address(slot));
      if (Arrays.equals(current.bytes, current.keyStart(), current.valueStart(), key, 0, length)) {
        return current;
      }
    }
    return null;
  }

  /** Identifies the record that was found or put last. */
  long address() {
    return address;
  }

  /** Whether the store may have the key that was just found. */
  boolean isStored() {
    return (flags(segment(address >>> OFFSET_BITS), current) & ValueRecord.STORED) != 0;
  }

  /** Whether the record that was just found has yet to be handed over for writing. */
  boolean isChanged() {
    return !isFrozen() && (current.flags() & ValueRecord.CHANGED) != 0;
  }

  /** Sets the value of the key that was just looked up. Null makes it absent. */
  ValueRecord put(byte[] key, int length, byte[] value, int valueLength, int flags) {
    int newLength = value == null ? ValueRecord.ABSENT : valueLength;
    if (slot == AddressIndex.NONE) {
      append(ValueRecord.sizeOf(length, newLength)).initialize(key, length, newLength);
      index.add(hash, address);
    } else if (isFrozen() || current.valueLength() != newLength) {
      int heat = current.heat();
      kill();
      append(ValueRecord.sizeOf(length, newLength)).initialize(key, length, newLength);
      current.setHeat(heat);
      index.setAddress(slot, address);
    }
    if (value != null) {
      System.arraycopy(value, 0, current.bytes, current.valueStart(), valueLength);
    }
    current.setFlags(flags);
    return current;
  }

  /** Forgets the key that was just found. */
  void remove() {
    kill();
    index.remove(slot);
  }

  /** Freezes all records. The caller must write the result. */
  ChangedValues takeChanges() {
    List<ChangedValues.Span> spans = new ArrayList<>();
    for (long number = Math.max(oldest, firstUnfrozen); number < next; number++) {
      Segment segment = segment(number);
      if (segment.frozenEnd < segment.end) {
        spans.add(new ChangedValues.Span(segment.bytes, segment.frozenEnd, segment.end));
        segment.frozenEnd = segment.end;
      }
      firstUnfrozen = number;
    }
    return new ChangedValues(spans);
  }

  long segmentCount() {
    return next - oldest;
  }

  boolean isEmpty() {
    return oldest == next;
  }

  /** Whether it must shrink under any budget. */
  boolean isFull() {
    return index.isFull() || segmentCount() >= MAX_SEGMENTS / 2;
  }

  long bytes() {
    return segmentBytes + index.bytes();
  }

  /** Reclaims a segment if more than one part in {@code parts} is dead. Returns whether it did. */
  boolean compact(int parts) {
    if (deadBytes * parts <= segmentBytes) {
      return false;
    }
    reclaim(null, 0);
    return true;
  }

  /** Evicts the oldest segment, except for its hot records of up to {@code maxKeptBytes}. */
  void evict(Eviction eviction, long maxKeptBytes) {
    reclaim(eviction, maxKeptBytes);
  }

  /** Keeps all live records if {@code eviction} is null. */
  private void reclaim(Eviction eviction, long maxKeptBytes) {
    long number = oldest++;
    Segment segment = segment(number);
    segments[(int) number & segments.length - 1] = null;
    segmentBytes -= segment.bytes.length;
    ValueRecord old = new ValueRecord();
    for (int offset = 0; offset < segment.end; offset = old.end()) {
      int heat = old.moveTo(segment.bytes, offset).heat();
      if (heat == ValueRecord.DEAD) {
        deadBytes -= old.size();
        continue;
      }
      hash = old.hash();
      slot = index.first(hash);
      while (index.address(slot) != addressOf(number, offset)) {
        slot = index.next(slot);
      }
      int flags = flags(segment, old);
      if (eviction == null || heat > 0 && old.size() <= maxKeptBytes) {
        append(old.size());
        System.arraycopy(old.bytes, offset, current.bytes, current.start, old.size());
        current.setHeat(eviction == null ? heat : heat - 1);
        current.setFlags(flags);
        index.setAddress(slot, address);
      } else {
        index.remove(slot);
        eviction.accept(old, hash, (flags & ValueRecord.CHANGED) != 0);
      }
    }
  }

  /** A frozen record counts as written, whatever its own flags say. */
  private static int flags(Segment segment, ValueRecord record) {
    if (record.start >= segment.frozenEnd) {
      return record.flags();
    }
    return record.flags() & ValueRecord.PACKED | (record.isPresent() ? ValueRecord.STORED : 0);
  }

  private boolean isFrozen() {
    return current.start < segment(address >>> OFFSET_BITS).frozenEnd;
  }

  private void kill() {
    if (!isFrozen()) {
      current.setFlags(0);
    }
    current.setHeat(ValueRecord.DEAD);
    deadBytes += current.size();
  }

  private ValueRecord append(int size) {
    Segment last = isEmpty() ? null : segment(next - 1);
    if (last == null || size > last.bytes.length - last.end) {
      if (last != null && last.end < last.bytes.length / 8 * 7) {
        segmentBytes -= last.bytes.length - last.end;
        last.bytes = Arrays.copyOf(last.bytes, last.end);
      }
      last = addSegment(size);
    }
    select(addressOf(next - 1, last.end));
    last.end += size;
    return current;
  }

  /** A record beyond the usual size has a segment to itself. */
  private Segment addSegment(int recordBytes) {
    if (segmentCount() == segments.length) {
      Segment[] larger = new Segment[2 * segments.length];
      for (long number = oldest; number < next; number++) {
        larger[(int) number & larger.length - 1] = segment(number);
      }
      segments = larger;
    }
    long usual = Math.min(Math.max(segmentBytes / 32, MIN_SEGMENT_BYTES), MAX_SEGMENT_BYTES);
    Segment segment = new Segment();
    segment.bytes = new byte[Math.max((int) usual, recordBytes)];
    segmentBytes += segment.bytes.length;
    segments[(int) next++ & segments.length - 1] = segment;
    // Stores into a young object skip most of G1's write barrier.
    current = new ValueRecord();
    return segment;
  }

  private Segment segment(long number) {
    return segments[(int) number & segments.length - 1];
  }

  private static long addressOf(long number, int offset) {
    return (number & MAX_SEGMENTS - 1) << OFFSET_BITS | offset;
  }

  private void select(long selected) {
    address = selected;
    current.moveTo(segment(address >>> OFFSET_BITS).bytes, (int) address & (1 << OFFSET_BITS) - 1);
  }
}
