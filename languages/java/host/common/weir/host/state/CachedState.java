package weir.host.state;

/** What the cache knows about one named state. */
final class CachedState {
  final int id;

  /** Every entry of the state is in the cache, so a miss needs no read. */
  boolean complete;

  /** The store may have restored entries that the cache has never held. */
  boolean hasUnseenEntries;

  /** The entry used last. A record typically reads and then writes the same one. */
  Entry last;

  /** Reads since the last prefetch that needed the store or a prefetched entry. */
  long coldReads;

  CachedState(int id, boolean complete) {
    this.id = id;
    this.complete = complete;
    this.hasUnseenEntries = !complete;
  }
}
