package weir.host.state;

import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import org.apache.flink.runtime.state.KeyGroupRange;
import weir.host.bridge.KeyValueStore;

/** Iterates over the stored entries of one state, holding one page at a time. Ignores the cache. */
final class StateScan implements Iterator<Page.Item> {
  private static final int PAGE_ENTRIES = 256;

  private final KeyValueStore store;
  private final int stateId;
  private final int lastKeyGroup;
  private int keyGroup;
  private byte[] from;
  private Iterator<Page.Item> page = Collections.emptyIterator();

  StateScan(KeyValueStore store, int stateId, KeyGroupRange keyGroups) {
    this.store = store;
    this.stateId = stateId;
    this.keyGroup = keyGroups.getStartKeyGroup();
    this.lastKeyGroup = keyGroups.getEndKeyGroup();
  }

  boolean hasNextPage() {
    return keyGroup <= lastKeyGroup;
  }

  /** Reads from the store once. The result may be empty. */
  List<Page.Item> nextPage() {
    byte[] prefix = StoreKeys.prefix(keyGroup, stateId);
    Page read = Page.scan(store, prefix, from == null ? prefix : from, PAGE_ENTRIES);
    from = read.next();
    if (from == null) {
      keyGroup++;
    }
    return read.items();
  }

  @Override
  public boolean hasNext() {
    while (!page.hasNext() && hasNextPage()) {
      page = nextPage().iterator();
    }
    return page.hasNext();
  }

  @Override
  public Page.Item next() {
    if (!hasNext()) {
      throw new NoSuchElementException();
    }
    return page.next();
  }
}
