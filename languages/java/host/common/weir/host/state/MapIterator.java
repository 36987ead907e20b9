package weir.host.state;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Collections;
import java.util.Iterator;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;

/**
 * Iterates over a map state in the order of its serialized keys, a page at a time. The map may be
 * modified meanwhile; a change is observed if it is beyond the current page.
 */
final class MapIterator<U, V, T> implements Iterator<T> {
  private final WeirMapState<?, ?, U, V> state;
  private final byte[] prefix;
  private final Function<Map.Entry<U, V>, T> projection;
  private Iterator<Page.Item> page = Collections.emptyIterator();
  private byte[] from;
  private LazyEntry current;

  MapIterator(
      WeirMapState<?, ?, U, V> state, byte[] prefix, Function<Map.Entry<U, V>, T> projection) {
    this.state = state;
    this.prefix = prefix;
    this.projection = projection;
    this.from = prefix;
  }

  @Override
  public boolean hasNext() {
    if (!page.hasNext() && from != null) {
      Page next = state.ranges.page(prefix, from, RangeCache.PAGE_ENTRIES);
      page = next.items().iterator();
      from = next.next();
    }
    return page.hasNext();
  }

  /** Returns null at the end, as Flink's RocksDB backend does. */
  @Override
  public T next() {
    if (!hasNext()) {
      return null;
    }
    current = new LazyEntry(page.next());
    return projection.apply(current);
  }

  @Override
  public void remove() {
    if (current == null || current.removed) {
      throw new IllegalStateException("remove() must follow a call to next().");
    }
    current.removed = true;
    state.removeEntry(current.item.key(), prefix.length);
  }

  /** Deserializes its key and its value on first use. */
  final class LazyEntry implements Map.Entry<U, V> {
    private final Page.Item item;
    private U key;
    private V value;
    private boolean hasValue;
    private boolean removed;

    LazyEntry(Page.Item item) {
      this.item = item;
    }

    @Override
    public U getKey() {
      try {
        return key != null ? key : (key = state.readKey(item.key(), prefix.length));
      } catch (IOException cause) {
        throw new UncheckedIOException("Failed to deserialize a map key.", cause);
      }
    }

    @Override
    public V getValue() {
      if (removed) {
        return null;
      }
      if (!hasValue) {
        try {
          value = state.readValue(item.value());
        } catch (IOException cause) {
          throw new UncheckedIOException("Failed to deserialize a map value.", cause);
        }
        hasValue = true;
      }
      return value;
    }

    @Override
    public V setValue(V newValue) {
      if (removed) {
        throw new IllegalStateException("The entry has been removed.");
      }
      V previous = getValue();
      try {
        state.putEntry(item.key(), prefix.length, newValue);
      } catch (IOException cause) {
        throw new UncheckedIOException("Failed to serialize a map value.", cause);
      }
      value = newValue;
      return previous;
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof Map.Entry<?, ?> entry
          && Objects.equals(getKey(), entry.getKey())
          && Objects.equals(getValue(), entry.getValue());
    }

    @Override
    public int hashCode() {
      return Objects.hashCode(getKey()) ^ Objects.hashCode(getValue());
    }

    @Override
    public String toString() {
      return getKey() + "=" + getValue();
    }
  }
}
