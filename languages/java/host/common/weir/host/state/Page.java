package weir.host.state;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import weir.host.bridge.KeyValueStore;

/**
 * Consecutive entries in key order.
 *
 * @param next the key to continue from, or null if there are no more entries
 */
record Page(List<Item> items, byte[] next) {
  /** A page ends with the entry that reaches this size. */
  static final int MAX_BYTES = 256 << 10;

  /** An entry whose value is the first {@code length} bytes of {@code value}. */
  record Item(byte[] key, byte[] value, int length) {}

  /** Reads the stored entries that begin with {@code prefix}, starting at {@code from}. */
  static Page scan(KeyValueStore store, byte[] prefix, byte[] from, int maxEntries) {
    ByteBuffer packed =
        ByteBuffer.wrap(store.scan(from, StoreKeys.prefixEnd(prefix), maxEntries, MAX_BYTES));
    List<Item> items = new ArrayList<>();
    while (packed.hasRemaining()) {
      byte[] key = readField(packed);
      byte[] value = readField(packed);
      items.add(new Item(key, value, value.length));
    }
    boolean atEnd = items.size() < maxEntries && packed.limit() < MAX_BYTES;
    return new Page(items, atEnd ? null : StoreKeys.successor(items.get(items.size() - 1).key()));
  }

  /** Reads a field in the store's packed format. Returns null for an absent one. */
  static byte[] readField(ByteBuffer packed) {
    int length = packed.getInt();
    if (length < 0) {
      return null;
    }
    byte[] field = new byte[length];
    packed.get(field);
    return field;
  }
}
