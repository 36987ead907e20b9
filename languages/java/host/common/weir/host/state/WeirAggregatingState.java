package weir.host.state;

import java.io.IOException;
import java.util.Collection;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.runtime.state.internal.InternalAggregatingState;

final class WeirAggregatingState<K, N, I, A, R> extends SingleValueState<K, N, A>
    implements InternalAggregatingState<K, N, I, A, R> {
  private final AggregateFunction<I, A, R> function;

  WeirAggregatingState(Binding<K, N, A> binding, AggregateFunction<I, A, R> function) {
    super(binding);
    this.function = function;
  }

  @Override
  public R get() throws IOException {
    A accumulator = getInternal();
    return accumulator == null ? null : function.getResult(accumulator);
  }

  @Override
  public void add(I value) throws IOException {
    A accumulator = getInternal();
    updateInternal(
        function.add(value, accumulator == null ? function.createAccumulator() : accumulator));
  }

  @Override
  public void mergeNamespaces(N target, Collection<N> sources) throws Exception {
    merge(target, sources, function::merge);
  }
}
