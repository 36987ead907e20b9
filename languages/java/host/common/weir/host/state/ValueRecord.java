package weir.host.state;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;

/**
 * A movable view of one record in a segment of a {@link ValueLog}.
 *
 * <pre>key length (4) | value length (4) | heat (1) | flags (1) | key | value</pre>
 *
 * <p>Once a record has been handed over for writing, only its heat changes.
 */
final class ValueRecord {
  /** The value length of a key that is known to be absent. */
  static final int ABSENT = -1;

  /** The heat of a record that was prefetched and has not been used yet. */
  static final int PREFETCHED = -1;

  /** The heat of a record that was replaced or removed. */
  static final int DEAD = -2;

  /** The flag of a value that has to be written. */
  static final int CHANGED = 1;

  /** The flag of a key that the store may have, so that its deletion must be written. */
  static final int STORED = 2;

  /** The flag of a whole map or list, whose value consists of {@link PackedEntry entries}. */
  static final int PACKED = 4;

  private static final int HEAT_OFFSET = 2 * Integer.BYTES;
  private static final int FLAGS_OFFSET = HEAT_OFFSET + 1;
  private static final int HEADER_BYTES = FLAGS_OFFSET + 1;
  private static final VarHandle INT =
      MethodHandles.byteArrayViewVarHandle(int[].class, ByteOrder.nativeOrder());

  byte[] bytes;
  int start;

  static int sizeOf(int keyLength, int valueLength) {
    return Math.addExact(HEADER_BYTES + keyLength, Math.max(valueLength, 0));
  }

  ValueRecord moveTo(byte[] segment, int offset) {
    // Storing a reference costs a write barrier.
    if (bytes != segment) {
      bytes = segment;
    }
    start = offset;
    return this;
  }

  void initialize(byte[] key, int keyLength, int valueLength) {
    INT.set(bytes, start, keyLength);
    INT.set(bytes, start + Integer.BYTES, valueLength);
    System.arraycopy(key, 0, bytes, keyStart(), keyLength);
  }

  int keyStart() {
    return start + HEADER_BYTES;
  }

  int keyLength() {
    return (int) INT.get(bytes, start);
  }

  int valueStart() {
    return keyStart() + keyLength();
  }

  int valueLength() {
    return (int) INT.get(bytes, start + Integer.BYTES);
  }

  boolean isPresent() {
    return valueLength() != ABSENT;
  }

  int size() {
    return sizeOf(keyLength(), valueLength());
  }

  int end() {
    return start + size();
  }

  int hash() {
    return StoreKeys.hash(bytes, keyStart(), keyLength());
  }

  /** See {@link Entry#heat}. */
  int heat() {
    return bytes[start + HEAT_OFFSET];
  }

  void setHeat(int heat) {
    bytes[start + HEAT_OFFSET] = (byte) heat;
  }

  int flags() {
    return bytes[start + FLAGS_OFFSET];
  }

  void setFlags(int flags) {
    bytes[start + FLAGS_OFFSET] = (byte) flags;
  }
}
