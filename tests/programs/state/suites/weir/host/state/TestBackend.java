package weir.host.state;

import java.io.InputStream;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.state.ConfigurableStateBackend;
import org.apache.flink.runtime.state.KeyGroupsStateHandle;
import org.apache.flink.runtime.state.KeyedStateBackendParametersImpl;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.OperatorStateBackend;
import org.apache.flink.runtime.state.SavepointKeyedStateHandle;
import org.apache.flink.runtime.state.StateBackend;

/** Creates Weir's backends, each keyed one on a new {@link MemoryStore}. */
final class TestBackend implements ConfigurableStateBackend {
  static final long LARGE = 64 << 20;

  /** With this budget, every operation evicts everything. */
  static final long NONE = 0;

  private static final long serialVersionUID = 1L;

  private final long memoryBytes;
  private transient ReadableConfig config = new Configuration();
  boolean delaysWrites = true;
  CheckpointOptions forcedOptions;

  TestBackend(long memoryBytes) {
    this.memoryBytes = memoryBytes;
  }

  @Override
  public StateBackend configure(ReadableConfig options, ClassLoader loader) {
    config = options;
    return this;
  }

  @Override
  public <K> TestKeyedBackend<K> createKeyedStateBackend(KeyedStateBackendParameters<K> given)
      throws Exception {
    MemoryStore store = new MemoryStore(delaysWrites);
    List<KeyedStateHandle> handles = new ArrayList<>();
    for (KeyedStateHandle handle : given.getStateHandles()) {
      if (handle instanceof SavepointKeyedStateHandle) {
        handles.add(handle);
      } else if (handle != null) {
        try (InputStream in = ((KeyGroupsStateHandle) handle).openInputStream()) {
          handles.add(
              TestKeyedBackend.restore(in.readAllBytes(), handle.getKeyGroupRange(), store));
        }
      }
    }
    KeyedStateBackendParametersImpl<K> parameters = new KeyedStateBackendParametersImpl<>(given);
    parameters.setStateHandles(handles);
    TestKeyedBackend<K> backend = new TestKeyedBackend<>(parameters, config, store, memoryBytes);
    backend.forcedOptions = forcedOptions;
    return backend;
  }

  @Override
  public OperatorStateBackend createOperatorStateBackend(OperatorStateBackendParameters parameters)
      throws Exception {
    return new WeirStateBackend(operator -> null, 0, 0).createOperatorStateBackend(parameters);
  }
}
