package weir.host.state;

/** An element of an {@link EntryTable}, and the unit of eviction. */
abstract class Entry {
  final CachedState state;
  final byte[] key;

  /** The number of times that eviction passes over this entry before it takes it. */
  byte heat;

  int hash;
  Entry next;

  Entry(CachedState state, byte[] key) {
    this.state = state;
    this.key = key;
  }

  /** The estimated heap size in bytes, including its share of the tables that refer to it. */
  abstract long weight();
}
