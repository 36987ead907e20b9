package weir.host.state;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Set;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.KeyGroupRangeOffsets;
import org.apache.flink.runtime.state.KeyGroupedInternalPriorityQueue;
import org.apache.flink.runtime.state.Keyed;
import org.apache.flink.runtime.state.PriorityComparable;
import org.apache.flink.runtime.state.heap.HeapPriorityQueue;
import org.apache.flink.streaming.api.operators.TimerSerializer;
import org.apache.flink.util.CloseableIterator;

/**
 * A set of timers that may be larger than memory. The serialized timers must sort by priority.
 *
 * <p>The earliest timers are in a heap. A key group with timers that are only in the store has a
 * marker in the heap, at or before the first of them. When a marker reaches the head, the next page
 * of its key group is loaded. A timer that is added and removed between two checkpoints is never
 * written.
 */
final class TimerQueue<T extends PriorityComparable<? super T> & Keyed<?>>
    implements KeyGroupedInternalPriorityQueue<T>, StateCache.Spillable {
  private static final int SPILL_SAMPLES = 63;
  private static final int TYPICAL_TIMER_BYTES = 160;
  private static final int MAX_PAGE_ENTRIES = 1024;

  private final StateContext<?> context;
  private final StateCache cache;
  private final int stateId;
  private final TypeSerializer<T> serializer;
  private final HeapPriorityQueue<Timer> heap;
  private final EntryTable timers = new EntryTable();
  private final Timer[] markers;
  private final DataOutputSerializer key = new DataOutputSerializer(64);

  /** A timer after a marker has been deleted, and the store may still show it. */
  private boolean staleStore;

  TimerQueue(StateContext<?> context, int stateId, TypeSerializer<T> serializer, boolean restored) {
    this.context = context;
    this.cache = context.cache;
    this.stateId = stateId;
    this.serializer = serializer;
    this.markers = new Timer[context.keyGroups.getNumberOfKeyGroups()];
    this.heap =
        TimerSerializer.class.isInstance(serializer)
            ? new HeapPriorityQueue<>((a, b) -> Long.compareUnsigned(a.timestamp, b.timestamp), 64)
            : new HeapPriorityQueue<>((a, b) -> element(a).comparePriorityTo(element(b)), 64);
    if (restored) {
      for (int keyGroup : context.keyGroups) {
        load(StoreKeys.prefix(keyGroup, stateId));
      }
    }
  }

  @Override
  public T peek() {
    Timer head = head();
    return head == null ? null : element(head);
  }

  @Override
  public T poll() {
    Timer head = head();
    if (head == null) {
      return null;
    }
    delete(head);
    return element(head);
  }

  @Override
  public boolean add(T element) {
    if (find(element) != null) {
      return false;
    }
    Timer timer = new Timer(key.getCopyOfBuffer(), false);
    cache.makeRoom();
    timer.stored = isAfterMarker(timer.key);
    cache.writes.beforeChange(timer);
    insert(timer);
    return head() == timer;
  }

  @Override
  public boolean remove(T element) {
    Timer head = head();
    Timer timer = find(element);
    if (timer != null) {
      delete(timer);
      return timer == head;
    }
    byte[] unloaded = key.getCopyOfBuffer();
    if (isAfterMarker(unloaded)) {
      cache.writes.delete(unloaded);
      staleStore = true;
    }
    return false;
  }

  @Override
  public void addAll(Collection<? extends T> elements) {
    if (elements != null) {
      elements.forEach(this::add);
    }
  }

  @Override
  public boolean isEmpty() {
    return head() == null;
  }

  @Override
  public int size() {
    if (Arrays.stream(markers).allMatch(marker -> marker == null)) {
      return heap.size();
    }
    int size = 0;
    for (StateScan scan = scan(context.keyGroups); scan.hasNextPage(); ) {
      size += scan.nextPage().size();
    }
    return size;
  }

  @Override
  public CloseableIterator<T> iterator() {
    StateScan scan = scan(context.keyGroups);
    return CloseableIterator.adapterForIterator(
        new Iterator<T>() {
          @Override
          public boolean hasNext() {
            return scan.hasNext();
          }

          @Override
          public T next() {
            return deserialize(scan.next().key());
          }
        });
  }

  @Override
  public Set<T> getSubsetForKeyGroup(int keyGroup) {
    Set<T> subset = new HashSet<>();
    scan(KeyGroupRange.of(keyGroup, keyGroup))
        .forEachRemaining(item -> subset.add(deserialize(item.key())));
    return subset;
  }

  /** Keeps the head, because Flink relies on {@link #poll} returning what it has peeked at. */
  @Override
  public void spill() {
    if (heap.size() < 2) {
      return;
    }
    Timer[] all = heap.toArray(new Timer[0]);
    Timer median = sampleMedian(all);
    heap.clear();
    for (Timer timer : all) {
      if (!timer.marker && timer != all[0] && Timer.compareBytes(timer, median) >= 0) {
        cache.writes.writeBack(timer);
        forget(timer);
        if (!isAfterMarker(timer.key)) {
          markers[markerIndex(timer.key)] = new Timer(timer.key, true);
        }
      } else if (!timer.marker) {
        heap.add(timer);
      }
    }
    Arrays.stream(markers).filter(marker -> marker != null).forEach(heap::add);
  }

  private static Timer sampleMedian(Timer[] all) {
    Timer[] sample = new Timer[Math.min(all.length, SPILL_SAMPLES)];
    Arrays.setAll(sample, i -> all[(int) ((long) i * all.length / sample.length)]);
    Arrays.sort(sample, Timer::compareBytes);
    return sample[sample.length / 2];
  }

  private Timer head() {
    Timer head = heap.peek();
    while (head != null && head.marker) {
      heap.poll();
      markers[markerIndex(head.key)] = null;
      load(head.key);
      head = heap.peek();
    }
    return head;
  }

  /** Loads a page of a key group that has no marker, and sets one if more timers follow. */
  private void load(byte[] from) {
    if (staleStore) {
      cache.writes.publish();
      staleStore = false;
    }
    long share = cache.limitBytes() / 8 / markers.length / TYPICAL_TIMER_BYTES;
    int entries = (int) Math.max(2, Math.min(share, MAX_PAGE_ENTRIES));
    Page page = Page.scan(cache.store, Arrays.copyOf(from, StoreKeys.PREFIX_BYTES), from, entries);
    List<Page.Item> items = page.items();
    for (Page.Item item : items) {
      if (timers.get(item.key(), item.key().length) == null) {
        insert(new Timer(item.key(), false));
      }
    }
    if (page.next() != null) {
      // It has the priority of the last timer, since deserialization ignores the extra byte.
      Timer marker = new Timer(page.next(), true);
      markers[markerIndex(from)] = marker;
      heap.add(marker);
    }
  }

  /** Leaves the element's store key in {@link #key}. */
  private Timer find(T element) {
    int group = KeyGroupRangeAssignment.assignToKeyGroup(element.getKey(), context.maxParallelism);
    if (!context.keyGroups.contains(group)) {
      throw KeyGroupRangeOffsets.newIllegalKeyGroupException(group, context.keyGroups);
    }
    try {
      key.clear();
      key.writeShort(group);
      key.writeInt(stateId);
      serializer.serialize(element, key);
    } catch (IOException cause) {
      throw new UncheckedIOException("Failed to serialize a timer.", cause);
    }
    return (Timer) timers.get(key.getSharedBuffer(), key.length());
  }

  private void insert(Timer timer) {
    timer.value = Timer.NO_VALUE;
    timers.add(timer);
    heap.add(timer);
    cache.accountTimers(timer.weight());
  }

  private void delete(Timer timer) {
    heap.remove(timer);
    forget(timer);
    staleStore |= cache.writes.delete(timer) && isAfterMarker(timer.key);
  }

  private void forget(Timer timer) {
    timers.remove(timer);
    cache.accountTimers(-timer.weight());
  }

  private boolean isAfterMarker(byte[] storeKey) {
    Timer marker = markers[markerIndex(storeKey)];
    return marker != null && Arrays.compareUnsigned(storeKey, marker.key) >= 0;
  }

  private int markerIndex(byte[] storeKey) {
    return StoreKeys.keyGroup(storeKey) - context.keyGroups.getStartKeyGroup();
  }

  private StateScan scan(KeyGroupRange keyGroups) {
    cache.writes.flush();
    return new StateScan(cache.store, stateId, keyGroups);
  }

  @SuppressWarnings("unchecked")
  private T element(Timer timer) {
    if (timer.element == null) {
      timer.element = deserialize(timer.key);
    }
    return (T) timer.element;
  }

  private T deserialize(byte[] storeKey) {
    try {
      return serializer.deserialize(
          context.input(storeKey, StoreKeys.PREFIX_BYTES, storeKey.length));
    } catch (IOException cause) {
      throw new UncheckedIOException("Failed to deserialize a timer.", cause);
    }
  }
}
