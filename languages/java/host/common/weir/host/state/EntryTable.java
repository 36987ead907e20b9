package weir.host.state;

/** A chained hash table that is probed with a key in a reused buffer, without allocation. */
final class EntryTable {
  private static final int MAX_BUCKETS = 1 << 30;

  private Entry[] buckets = new Entry[64];
  private int size;
  private int hand;

  Entry get(byte[] key, int length) {
    int hash = StoreKeys.hash(key, length);
    Entry entry = buckets[hash & buckets.length - 1];
    while (entry != null && (entry.hash != hash || !StoreKeys.equal(entry.key, key, length))) {
      entry = entry.next;
    }
    return entry;
  }

  /** The key must not be in the table. */
  void add(Entry entry) {
    if (++size > buckets.length - buckets.length / 4 && buckets.length < MAX_BUCKETS) {
      grow();
    }
    entry.hash = StoreKeys.hash(entry.key, entry.key.length);
    link(entry);
  }

  void remove(Entry entry) {
    int index = entry.hash & buckets.length - 1;
    if (buckets[index] == entry) {
      buckets[index] = entry.next;
    } else {
      Entry previous = buckets[index];
      while (previous.next != entry) {
        previous = previous.next;
      }
      previous.next = entry.next;
    }
    entry.next = null;
    size--;
  }

  int bucketCount() {
    return buckets.length;
  }

  boolean isEmpty() {
    return size == 0;
  }

  /** Advances a clock hand over the buckets. Returns the first entry of its bucket, or null. */
  Entry nextBucket() {
    hand = hand + 1 & buckets.length - 1;
    return buckets[hand];
  }

  private void link(Entry entry) {
    int index = entry.hash & buckets.length - 1;
    entry.next = buckets[index];
    buckets[index] = entry;
  }

  private void grow() {
    Entry[] old = buckets;
    buckets = new Entry[2 * old.length];
    for (Entry entry : old) {
      while (entry != null) {
        Entry next = entry.next;
        link(entry);
        entry = next;
      }
    }
  }
}
