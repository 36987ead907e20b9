package weir.host.state;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import weir.host.bridge.KeyValueStore;

/** A store that shows a write "behind" as late as the contract allows, or else at once. */
final class MemoryStore implements KeyValueStore {
  private final NavigableMap<byte[], byte[]> visible = new TreeMap<>(Arrays::compareUnsigned);
  private final NavigableMap<byte[], byte[]> pending = new TreeMap<>(Arrays::compareUnsigned);
  private final boolean delaysWrites;
  private CompletableFuture<Map<byte[], byte[]>> snapshot;
  private long reads;

  MemoryStore(boolean delaysWrites) {
    this.delaysWrites = delaysWrites;
  }

  synchronized void load(byte[] key, byte[] value) {
    visible.put(key, value);
  }

  /** The content of the snapshot that was begun last, once it is sealed. */
  synchronized CompletableFuture<Map<byte[], byte[]>> lastSnapshot() {
    return snapshot;
  }

  /** The number of calls that read. */
  synchronized long reads() {
    return reads;
  }

  @Override
  public synchronized boolean isEmpty() {
    return visible.isEmpty() && pending.isEmpty();
  }

  @Override
  public synchronized byte[] get(byte[] key, int length) {
    reads++;
    byte[] value = visible.get(Arrays.copyOf(key, length));
    return value == null ? null : value.clone();
  }

  @Override
  public synchronized byte[] multiGet(byte[] keys, int length) {
    reads++;
    ByteArrayOutputStream out = new ByteArrayOutputStream();
    for (ByteBuffer in = ByteBuffer.wrap(keys, 0, length); in.hasRemaining(); ) {
      writeField(out, visible.get(Page.readField(in)));
    }
    return out.toByteArray();
  }

  @Override
  public synchronized byte[] scan(byte[] from, byte[] to, int maxEntries, int maxBytes) {
    reads++;
    ByteArrayOutputStream out = new ByteArrayOutputStream();
    int entries = 0;
    for (Map.Entry<byte[], byte[]> entry : visible.tailMap(from).entrySet()) {
      if (StoreKeys.keyGroup(entry.getKey()) != StoreKeys.keyGroup(from)
          || to != null && Arrays.compareUnsigned(entry.getKey(), to) >= 0) {
        break;
      }
      writeField(out, entry.getKey());
      writeField(out, entry.getValue());
      if (++entries >= maxEntries || out.size() >= maxBytes) {
        break;
      }
    }
    return out.toByteArray();
  }

  @Override
  public synchronized void write(byte[] changes, int length, boolean behind) {
    for (ByteBuffer in = ByteBuffer.wrap(changes, 0, length); in.hasRemaining(); ) {
      pending.put(Page.readField(in), Page.readField(in));
    }
    if (!behind || !delaysWrites) {
      applyPending(visible);
      pending.clear();
    }
  }

  @Override
  public boolean hasRoom() {
    return true;
  }

  @Override
  public synchronized void beginSnapshot(long checkpoint) {
    if (snapshot != null && !snapshot.isDone()) {
      throw new AssertionError("The previous snapshot is not sealed.");
    }
    snapshot = new CompletableFuture<>();
  }

  @Override
  public synchronized void seal() {
    NavigableMap<byte[], byte[]> content = new TreeMap<>(visible);
    applyPending(content);
    if (!snapshot.complete(content)) {
      throw new AssertionError("The snapshot is sealed twice.");
    }
  }

  private void applyPending(Map<byte[], byte[]> target) {
    pending.forEach((key, value) -> target.compute(key, (unused, old) -> value));
  }

  private static void writeField(ByteArrayOutputStream out, byte[] field) {
    out.writeBytes(ByteBuffer.allocate(4).putInt(field == null ? -1 : field.length).array());
    out.writeBytes(field == null ? new byte[0] : field);
  }
}
