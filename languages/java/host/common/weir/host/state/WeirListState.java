package weir.host.state;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Objects;
import java.util.function.LongPredicate;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.base.ListSerializer;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.ListDelimitedSerializer;
import org.apache.flink.runtime.state.internal.InternalListState;

/** A list is stored in numbered chunks of delimited elements, so appending needs no read. */
final class WeirListState<K, N, T> extends CollectionState<K, N, List<T>>
    implements InternalListState<K, N, T> {
  private final TypeSerializer<T> elements;

  WeirListState(Binding<K, N, List<T>> binding) {
    super(binding);
    elements = ((ListSerializer<T>) serializer).getElementSerializer();
  }

  @Override
  public Iterable<T> get() throws IOException {
    return getInternal();
  }

  @Override
  public List<T> getInternal() throws IOException {
    byte[] prefix = select().copy();
    List<T> list = new ArrayList<>();
    for (byte[] from = prefix; from != null; ) {
      Page page = ranges.page(prefix, from, RangeCache.PAGE_ENTRIES);
      for (Page.Item chunk : page.items()) {
        DataInputDeserializer in = context.input(chunk.value(), 0, chunk.length());
        while (in.available() > 0) {
          list.add(ListDelimitedSerializer.deserializeNextElement(in, elements));
        }
      }
      from = page.next();
    }
    return list.isEmpty() ? null : list;
  }

  @Override
  public void add(T value) throws IOException {
    Objects.requireNonNull(value, "You cannot add null to a ListState.");
    KeyBuilder<K> key = select();
    DataOutputSerializer out = context.output();
    elements.serialize(value, out);
    append(key.buffer(), key.length(), out.getSharedBuffer(), out.length());
  }

  @Override
  public void addAll(List<T> values) throws IOException {
    write(values, false);
  }

  @Override
  public void update(List<T> values) throws IOException {
    write(values, true);
  }

  @Override
  public void updateInternal(List<T> values) throws IOException {
    write(values, true);
  }

  @Override
  public void mergeNamespaces(N target, Collection<N> sources) {
    if (sources == null || sources.isEmpty()) {
      return;
    }
    setCurrentNamespace(target);
    byte[] into = select().copy();
    for (N source : sources) {
      if (source != null) {
        setCurrentNamespace(source);
        move(select().copy(), into);
      }
    }
    setCurrentNamespace(target);
  }

  @Override
  void expire(Page.Item stored, LongPredicate expired) throws IOException {
    // Elements are appended in time order, so the first one decides whether to look further.
    if (!expired.test(StoreKeys.readLong(stored.value(), 0))) {
      return;
    }
    int prefixLength = prefixLength(stored);
    Page.Item chunk = ranges.get(stored.key(), prefixLength);
    if (chunk == null) {
      return;
    }
    byte[] kept = unexpired(chunk, expired);
    if (kept.length == 0) {
      ranges.delete(chunk.key(), prefixLength);
    } else {
      ranges.put(chunk.key(), prefixLength, kept);
    }
  }

  @Override
  byte[] serializeForQuery() throws IOException {
    List<T> list = getInternal();
    return list == null ? null : serializeAll(list).getCopyOfBuffer();
  }

  private void write(List<T> values, boolean replace) throws IOException {
    Objects.requireNonNull(values, "List of values to add cannot be null.");
    byte[] prefix = select().copy();
    // Serialized first, so that a failure leaves the list as it was.
    DataOutputSerializer out = serializeAll(values);
    if (replace) {
      ranges.clear(prefix);
    }
    if (!values.isEmpty()) {
      append(prefix, prefix.length, out.getSharedBuffer(), out.length());
    }
  }

  private DataOutputSerializer serializeAll(List<T> values) throws IOException {
    DataOutputSerializer out = context.output();
    for (T value : values) {
      Objects.requireNonNull(value, "You cannot add null to a value list.");
      if (out.length() > 0) {
        out.write(RangeCache.LIST_DELIMITER);
      }
      elements.serialize(value, out);
    }
    return out;
  }

  private void append(byte[] prefix, int prefixLength, byte[] bytes, int length) {
    if (context.currentKey.hasKey()) {
      ranges.append(prefix, prefixLength, bytes, length, () -> context.nextChunk++);
    }
  }

  private void move(byte[] source, byte[] target) {
    if (Arrays.equals(source, target)) {
      return;
    }
    for (byte[] from = source; from != null; ) {
      Page page = ranges.page(source, from, RangeCache.PAGE_ENTRIES);
      for (Page.Item chunk : page.items()) {
        ranges.delete(chunk.key(), source.length);
        append(target, target.length, chunk.value(), chunk.length());
      }
      from = page.next();
    }
  }

  private byte[] unexpired(Page.Item chunk, LongPredicate expired) throws IOException {
    DataInputDeserializer in = context.input(chunk.value(), 0, chunk.length());
    DataOutputSerializer out = context.output();
    while (in.available() > 0) {
      int start = in.getPosition();
      elements.deserialize(in);
      if (!expired.test(StoreKeys.readLong(chunk.value(), start))) {
        if (out.length() > 0) {
          out.write(RangeCache.LIST_DELIMITER);
        }
        out.write(chunk.value(), start, in.getPosition() - start);
      }
      in.skipBytes(1);
    }
    return out.getCopyOfBuffer();
  }
}
