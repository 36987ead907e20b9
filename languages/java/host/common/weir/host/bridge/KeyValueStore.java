package weir.host.bridge;

/**
 * The keyed state of one operator instance, as ordered bytes. Thread-safe.
 *
 * <p>Every key begins with its key group in two bytes. In packed arrays, a field is a four-byte
 * length followed by that many bytes, and the length -1 stands for an absent field. All numbers are
 * big-endian.
 */
public interface KeyValueStore {
  /** True if nothing was ever written or restored. */
  boolean isEmpty();

  /** Returns null if the key is absent. */
  byte[] get(byte[] key, int length);

  /** Takes packed keys and returns their packed values, in the same order. */
  byte[] multiGet(byte[] keys, int length);

  /**
   * Returns packed keys and values, alternating, with {@code from <= key < to}, within the key
   * group of {@code from}. A null {@code to} is the end of that group. The scan ends after the
   * entry that reaches either limit.
   */
  byte[] scan(byte[] from, byte[] to, int maxEntries, int maxBytes);

  /**
   * Applies packed keys and values, alternating. An absent value deletes its key, and a later
   * change to a key wins. May wait for room.
   *
   * @param behind reads need not see these changes before the next write that is not behind
   */
  void write(byte[] changes, int length, boolean behind);

  /** Whether a write of moderate size would not have to wait. */
  boolean hasRoom();

  /** Begins this operator's part of a checkpoint, which has all writes up to {@link #seal}. */
  void beginSnapshot(long checkpoint);

  /** Ends the snapshot that was begun last. Must precede the next {@link #beginSnapshot}. */
  void seal();
}
