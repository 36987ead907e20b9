package weir.host.state;

import java.io.IOException;
import java.util.Collection;
import org.apache.flink.api.common.functions.ReduceFunction;
import org.apache.flink.runtime.state.internal.InternalReducingState;

final class WeirReducingState<K, N, V> extends SingleValueState<K, N, V>
    implements InternalReducingState<K, N, V> {
  private final ReduceFunction<V> function;

  WeirReducingState(Binding<K, N, V> binding, ReduceFunction<V> function) {
    super(binding);
    this.function = function;
  }

  @Override
  public V get() throws IOException {
    return getInternal();
  }

  @Override
  public void add(V value) throws Exception {
    V previous = getInternal();
    updateInternal(previous == null ? value : function.reduce(previous, value));
  }

  @Override
  public void mergeNamespaces(N target, Collection<N> sources) throws Exception {
    merge(target, sources, function::reduce);
  }
}
