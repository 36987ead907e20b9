package weir.host.state;

/** A cached map entry, list chunk or timer: one key of the store. */
class Cell extends Entry {
  private static final int OVERHEAD_BYTES = 104;

  /** Null if the key is absent. Only the first {@link #length} bytes count. */
  byte[] value;

  int length;

  /** Whether the store may have this key, so that a deletion must be written. */
  boolean stored;

  /** The {@link WriteBuffer}'s epoch of the last change, or 0 once that has been written. */
  int epoch;

  /** The position among the changed cells of that epoch. */
  int slot;

  /** A cell that agrees with the store. */
  Cell(CachedState state, byte[] key, byte[] value) {
    super(state, key);
    this.value = value;
    this.length = value == null ? 0 : value.length;
    this.stored = value != null;
  }

  @Override
  long weight() {
    return OVERHEAD_BYTES + key.length + (value == null ? 0 : value.length);
  }
}
