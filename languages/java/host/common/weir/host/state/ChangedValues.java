package weir.host.state;

import java.util.Arrays;
import java.util.List;

/**
 * The changed records in some parts of a {@link ValueLog}, for any one thread at a time.
 *
 * <p>They are ordered by key group, because RocksDB inserts neighboring keys faster.
 */
final class ChangedValues {
  /** Whole records of one segment. */
  record Span(byte[] bytes, int from, int to) {}

  private static final int FIELD_BITS = 20;
  private static final int FIELD_MASK = (1 << FIELD_BITS) - 1;

  private final List<Span> spans;
  private final ValueRecord current = new ValueRecord();

  /** The key group, span and offset of each record. Computed late, to keep a barrier short. */
  private long[] order;

  private int count;
  private int taken;

  ChangedValues(List<Span> spans) {
    this.spans = spans;
  }

  boolean mayHaveAny() {
    return !spans.isEmpty();
  }

  boolean hasNext() {
    if (order == null) {
      sort();
    }
    return taken < count;
  }

  /** The result is valid until the next call. */
  ValueRecord next() {
    long position = order[taken++];
    Span span = spans.get((int) (position >>> FIELD_BITS) & FIELD_MASK);
    return current.moveTo(span.bytes(), (int) position & FIELD_MASK);
  }

  private void sort() {
    order = new long[16];
    for (int number = 0; number < spans.size(); number++) {
      Span span = spans.get(number);
      for (int offset = span.from(); offset < span.to(); offset = current.end()) {
        if ((current.moveTo(span.bytes(), offset).flags() & ValueRecord.CHANGED) != 0) {
          if (count == order.length) {
            order = Arrays.copyOf(order, count + count / 2);
          }
          long keyGroup = StoreKeys.keyGroup(current.bytes, current.keyStart());
          order[count++] = (keyGroup << FIELD_BITS | number) << FIELD_BITS | offset;
        }
      }
    }
    Arrays.sort(order, 0, count);
  }
}
