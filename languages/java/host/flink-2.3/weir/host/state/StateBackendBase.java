package weir.host.state;

import org.apache.flink.runtime.state.AsyncKeyedStateBackend;
import org.apache.flink.runtime.state.StateBackend;

/** The part of the state backend that is specific to Flink 2.3. */
abstract class StateBackendBase implements StateBackend {
  private static final long serialVersionUID = 1L;

  @Override
  public boolean supportsAsyncKeyedStateBackend() {
    return true;
  }

  @Override
  public <K> AsyncKeyedStateBackend<K> createAsyncKeyedStateBackend(
      KeyedStateBackendParameters<K> parameters) throws Exception {
    return new StateV2Backend<>(createKeyedStateBackend(parameters));
  }
}
