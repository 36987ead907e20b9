package weir.host.state;

import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.function.Consumer;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.java.tuple.Tuple2;

/** Enumerates the keys of states, lazily. The caller may change the state of the current key. */
final class StateKeys<K> {
  private final StateContext<K> context;
  private final StateRegistry<K> registry;

  StateKeys(StateContext<K> context, StateRegistry<K> registry) {
    this.context = context;
    this.registry = registry;
  }

  <N> Stream<K> keys(List<String> states, N namespace) {
    Stream<K> keys =
        states.stream()
            .map(this::<N>keysAndNamespaces)
            .reduce(Stream::concat)
            .orElseGet(Stream::empty)
            .filter(owner -> Objects.equals(owner.f1, namespace))
            .map(owner -> owner.f0);
    return states.size() > 1 ? keys.distinct() : keys;
  }

  <N> Stream<Tuple2<K, N>> keysAndNamespaces(String name) {
    TypeSerializer<N> namespaces = registry.namespacesOf(name);
    if (namespaces == null) {
      return Stream.empty();
    }
    context.cache.writes.flush();
    StateScan scan = context.scan(StoreKeys.stateId(name));
    return StreamSupport.stream(new Owners<>(namespaces, scan), false);
  }

  int countEntries() {
    context.cache.writes.flush();
    int count = 0;
    for (AbstractState<K, ?, ?> state : registry.states()) {
      for (StateScan scan = context.scan(state.cached.id); scan.hasNextPage(); ) {
        count += scan.nextPage().size();
      }
    }
    return count;
  }

  /** Yields a key and namespace once, however many entries its map or list has. */
  private final class Owners<N> extends Spliterators.AbstractSpliterator<Tuple2<K, N>> {
    private final TypeSerializer<N> namespaces;
    private final StateScan scan;
    private byte[] previous;

    Owners(TypeSerializer<N> namespaces, StateScan scan) {
      super(Long.MAX_VALUE, Spliterator.ORDERED);
      this.namespaces = namespaces;
      this.scan = scan;
    }

    @Override
    public boolean tryAdvance(Consumer<? super Tuple2<K, N>> action) {
      while (scan.hasNext()) {
        byte[] key = scan.next().key();
        if (previous == null || !StoreKeys.startsWith(key, previous)) {
          KeyOwner<K, N> owner = KeyOwner.read(context, namespaces, key);
          previous = Arrays.copyOf(key, owner.length());
          action.accept(Tuple2.of(owner.key(), owner.namespace()));
          return true;
        }
      }
      return false;
    }
  }
}
