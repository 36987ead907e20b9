package weir.host.state;

import java.util.Arrays;
import org.apache.flink.runtime.state.heap.HeapPriorityQueueElement;

/** An element of a {@link TimerQueue}. The key has all of its data. */
final class Timer extends Cell implements HeapPriorityQueueElement {
  static final byte[] NO_VALUE = {};

  /** The first bytes of a serialized timer are its timestamp, in unsigned order. */
  final long timestamp;

  /** This is not a timer, but the position from which a key group's timers are in the store. */
  final boolean marker;

  /** Deserialized on demand. */
  Object element;

  private int heapIndex = NOT_CONTAINED;

  Timer(byte[] key, boolean marker) {
    super(null, key, null);
    this.marker = marker;
    boolean hasTimestamp = key.length >= StoreKeys.PREFIX_BYTES + Long.BYTES;
    timestamp = hasTimestamp ? StoreKeys.readLong(key, StoreKeys.PREFIX_BYTES) : 0;
  }

  /** Compares the serialized timers, regardless of their key groups. */
  static int compareBytes(Timer a, Timer b) {
    int start = StoreKeys.PREFIX_BYTES;
    return Arrays.compareUnsigned(a.key, start, a.key.length, b.key, start, b.key.length);
  }

  @Override
  public int getInternalIndex() {
    return heapIndex;
  }

  @Override
  public void setInternalIndex(int index) {
    heapIndex = index;
  }
}
