package weir.host.state;

/** Maps hashes to addresses by linear probing. A slot has a hash's upper bits and an address. */
final class AddressIndex {
  static final int ADDRESS_BITS = 36;
  static final int NONE = -1;

  private static final int TAG_BITS = Long.SIZE - ADDRESS_BITS;
  private static final int MIN_SLOTS = 16;

  private long[] slots = new long[MIN_SLOTS];
  private int size;

  /** The first slot that may have this hash, or {@link #NONE}. Valid until the next change. */
  int first(int hash) {
    return search(tag(hash), home(tag(hash)));
  }

  /** The next slot that may have the same hash, or {@link #NONE}. */
  int next(int slot) {
    return search(slots[slot] >>> ADDRESS_BITS, after(slot));
  }

  long address(int slot) {
    return slots[slot] & (1L << ADDRESS_BITS) - 1;
  }

  void setAddress(int slot, long address) {
    slots[slot] += address - address(slot);
  }

  void add(int hash, long address) {
    if (++size > slots.length - slots.length / 4) {
      resize();
    }
    insert(tag(hash) << ADDRESS_BITS | address);
  }

  void remove(int slot) {
    int gap = slot;
    for (int next = after(gap); slots[next] != 0; next = after(next)) {
      if (distance(home(slots[next] >>> ADDRESS_BITS), next) >= distance(gap, next)) {
        slots[gap] = slots[next];
        gap = next;
      }
    }
    slots[gap] = 0;
    if (--size < slots.length / 8 && slots.length > MIN_SLOTS) {
      resize();
    }
  }

  /** Beyond this size, too many entries would have equal tags. */
  boolean isFull() {
    return size >= 1 << TAG_BITS - 1;
  }

  long bytes() {
    return (long) slots.length * Long.BYTES;
  }

  /** Never 0, which marks a free slot. */
  private static long tag(int hash) {
    return Math.max(hash >>> Integer.SIZE - TAG_BITS, 1);
  }

  private int home(long tag) {
    return (int) (tag * slots.length >>> TAG_BITS);
  }

  private int after(int slot) {
    return slot + 1 == slots.length ? 0 : slot + 1;
  }

  private int distance(int from, int to) {
    return to >= from ? to - from : to - from + slots.length;
  }

  private int search(long tag, int from) {
    for (int slot = from; slots[slot] != 0; slot = after(slot)) {
      if (slots[slot] >>> ADDRESS_BITS == tag) {
        return slot;
      }
    }
    return NONE;
  }

  private void insert(long entry) {
    int slot = home(entry >>> ADDRESS_BITS);
    while (slots[slot] != 0) {
      slot = after(slot);
    }
    slots[slot] = entry;
  }

  private void resize() {
    long[] old = slots;
    slots = new long[Math.max(2 * size, MIN_SLOTS)];
    for (long entry : old) {
      if (entry != 0) {
        insert(entry);
      }
    }
  }
}
