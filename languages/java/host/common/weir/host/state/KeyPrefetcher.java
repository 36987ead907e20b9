package weir.host.state;

/** Reads the state of a batch's keys from the store in one call, before the batch is processed. */
public interface KeyPrefetcher {
  /** Whether recent records have missed the cache often enough. Call it once for each batch. */
  boolean wanted();

  /** Notes the key of a record. The key may be reused afterwards. */
  void add(Object key);

  /** Reads the state of the keys that were added. */
  void fetch();
}
