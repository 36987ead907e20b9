package weir.host.state;

import java.nio.ByteBuffer;
import weir.host.bridge.KeyValueStore;

/** Changes in the packed format of {@link KeyValueStore#write}. */
final class ChangeBatch {
  /** The size from which a batch is worth a write. */
  static final int TARGET_BYTES = 256 << 10;

  private static final int INITIAL_BYTES = 4096;
  private static final int HEADER_BYTES = 2 * Integer.BYTES;

  private ByteBuffer packed = ByteBuffer.allocate(INITIAL_BYTES);

  void put(byte[] key, byte[] value, int length) {
    begin(key, 0, key.length, length).putInt(length).put(value, 0, length);
  }

  void put(ValueRecord record) {
    if ((record.flags() & ValueRecord.PACKED) != 0) {
      putChangedEntries(record);
      return;
    }
    int length = record.valueLength();
    begin(record.bytes, record.keyStart(), record.keyLength(), length)
        .putInt(length)
        .put(record.bytes, record.valueStart(), length);
  }

  void delete(byte[] key) {
    begin(key, 0, key.length, 0).putInt(-1);
  }

  int size() {
    return packed.position();
  }

  /** Writes and empties the batch. */
  void writeTo(KeyValueStore store, boolean behind) {
    store.write(packed.array(), packed.position(), behind);
    packed = packed.capacity() > 4 * TARGET_BYTES ? ByteBuffer.allocate(INITIAL_BYTES) : packed;
    packed.clear();
  }

  private void putChangedEntries(ValueRecord record) {
    byte[] bytes = record.bytes;
    for (int start = record.valueStart();
        start < record.end();
        start = PackedEntry.end(bytes, start)) {
      if ((PackedEntry.flags(bytes, start) & PackedEntry.CHANGED) != 0) {
        Page.Item item = PackedEntry.read(record, start);
        put(item.key(), item.value(), item.length());
      }
    }
  }

  private ByteBuffer begin(byte[] key, int keyStart, int keyLength, int valueLength) {
    int needed = Math.addExact(HEADER_BYTES + keyLength, valueLength);
    if (packed.remaining() < needed) {
      int capacity = Math.max(Math.addExact(size(), needed), 2 * packed.capacity());
      packed = ByteBuffer.allocate(capacity).put(packed.flip());
    }
    return packed.putInt(keyLength).put(key, keyStart, keyLength);
  }
}
