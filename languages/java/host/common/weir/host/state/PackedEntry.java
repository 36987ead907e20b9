package weir.host.state;

import java.util.Arrays;

/**
 * Reads and writes one entry of a packed map or list, given its position in an array.
 *
 * <pre>flags (1) | suffix length (2) | value length (2) | suffix | value</pre>
 *
 * <p>The suffix is the store key without the prefix that all entries share. The flags count only
 * while the {@link ValueRecord} itself is changed.
 */
final class PackedEntry {
  /** The flag of an entry that has to be written. */
  static final int CHANGED = 1;

  /**
   * The flag of an entry that the store has never had, so that its deletion need not be written.
   */
  static final int UNWRITTEN = 2;

  static final int HEADER_BYTES = 5;

  private PackedEntry() {}

  static int flags(byte[] bytes, int start) {
    return bytes[start];
  }

  static void setFlags(byte[] bytes, int start, int flags) {
    bytes[start] = (byte) flags;
  }

  static int suffixStart(int start) {
    return start + HEADER_BYTES;
  }

  static int valueStart(byte[] bytes, int start) {
    return suffixStart(start) + readShort(bytes, start + 1);
  }

  static int end(byte[] bytes, int start) {
    return valueStart(bytes, start) + readShort(bytes, start + 1 + Short.BYTES);
  }

  /** Compares the entry's suffix with that of a store key. */
  static int compare(byte[] bytes, int start, byte[] key, int prefixLength) {
    return Arrays.compareUnsigned(
        bytes, suffixStart(start), valueStart(bytes, start), key, prefixLength, key.length);
  }

  static void write(byte[] bytes, int start, Page.Item item, int prefixLength) {
    int suffixLength = item.key().length - prefixLength;
    writeShort(bytes, start + 1, suffixLength);
    writeShort(bytes, start + 1 + Short.BYTES, item.length());
    System.arraycopy(item.key(), prefixLength, bytes, suffixStart(start), suffixLength);
    System.arraycopy(item.value(), 0, bytes, valueStart(bytes, start), item.length());
  }

  /** A copy of an entry of this record. */
  static Page.Item read(ValueRecord record, int start) {
    byte[] bytes = record.bytes;
    int valueStart = valueStart(bytes, start);
    int suffixLength = valueStart - suffixStart(start);
    byte[] key = new byte[record.keyLength() + suffixLength];
    System.arraycopy(bytes, record.keyStart(), key, 0, record.keyLength());
    System.arraycopy(bytes, suffixStart(start), key, record.keyLength(), suffixLength);
    byte[] value = Arrays.copyOfRange(bytes, valueStart, end(bytes, start));
    return new Page.Item(key, value, value.length);
  }

  private static int readShort(byte[] bytes, int offset) {
    return (bytes[offset] & 0xff) << 8 | bytes[offset + 1] & 0xff;
  }

  private static void writeShort(byte[] bytes, int offset, int value) {
    bytes[offset] = (byte) (value >>> 8);
    bytes[offset + 1] = (byte) value;
  }
}
