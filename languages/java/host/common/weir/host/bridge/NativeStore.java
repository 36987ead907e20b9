package weir.host.bridge;

/** Keyed state in Weir's RocksDB. */
public record NativeStore(long handle) implements KeyValueStore {
  @Override
  public boolean isEmpty() {
    return Native.isEmpty(handle);
  }

  @Override
  public byte[] get(byte[] key, int length) {
    return Native.get(handle, key, length);
  }

  @Override
  public byte[] multiGet(byte[] keys, int length) {
    return Native.multiGet(handle, keys, length);
  }

  @Override
  public byte[] scan(byte[] from, byte[] to, int maxEntries, int maxBytes) {
    return Native.scan(handle, from, to, maxEntries, maxBytes);
  }

  @Override
  public void write(byte[] changes, int length, boolean behind) {
    Native.write(handle, changes, length, behind);
  }

  @Override
  public boolean hasRoom() {
    return Native.hasRoom(handle);
  }

  @Override
  public void beginSnapshot(long checkpoint) {
    Native.beginSnapshot(handle, checkpoint);
  }

  @Override
  public void seal() {
    Native.seal(handle);
  }
}
