package weir.host.state;

import java.io.IOException;
import org.apache.flink.runtime.state.internal.InternalValueState;

final class WeirValueState<K, N, V> extends SingleValueState<K, N, V>
    implements InternalValueState<K, N, V> {
  private final V defaultValue;

  WeirValueState(Binding<K, N, V> binding, V defaultValue) {
    super(binding);
    this.defaultValue = defaultValue;
  }

  @Override
  public V value() throws IOException {
    V value = getInternal();
    return value == null && defaultValue != null ? serializer.copy(defaultValue) : value;
  }

  @Override
  public void update(V value) throws IOException {
    if (value == null) {
      clear();
    } else {
      updateInternal(value);
    }
  }
}
