package weir.host.bridge;

import weir.host.library.SubjectLookup;
import weir.host.pojo.PojoPatch;

/** The methods that the {@code jvm} crate registers. A handle names a Rust object. */
final class Native {
  // This is the first class that an embedded JVM initializes.
  static {
    SubjectLookup.restore();
    PojoPatch.apply();
  }

  private Native() {}

  /** Element 0 of a frame is its message, and the others are its payloads. */
  static native byte[][] next(long endpoint);

  static native byte[][] call(long endpoint, byte[][] frame);

  static native byte[] poll(long channels, long[] event);

  static native boolean send(long channels, int output, int channel, byte[] bytes, int length);

  static native int chunkBytes(long channels, int output, int channel);

  static native boolean flush(long channels);

  static native void barrier(long channels, long checkpoint);

  static native boolean isEmpty(long store);

  static native byte[] get(long store, byte[] key, int length);

  static native byte[] multiGet(long store, byte[] keys, int length);

  static native byte[] scan(long store, byte[] from, byte[] to, int maxEntries, int maxBytes);

  static native void write(long store, byte[] changes, int length, boolean behind);

  static native boolean hasRoom(long store);

  static native void beginSnapshot(long store, long checkpoint);

  static native void seal(long store);
}
