package weir.host.state;

import java.io.IOException;
import org.apache.flink.api.common.state.StateDescriptor;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.runtime.state.CheckpointableKeyedStateBackend;
import org.apache.flink.runtime.state.v2.StateDescriptorUtils;
import org.apache.flink.runtime.state.v2.adaptor.AsyncKeyedStateBackendAdaptor;
import org.apache.flink.runtime.state.v2.internal.InternalKeyedState;

/** Serves the State V2 API. Flink's adaptor alone drops the time to live, which ForSt honors. */
final class StateV2Backend<K> extends AsyncKeyedStateBackendAdaptor<K> {
  StateV2Backend(CheckpointableKeyedStateBackend<K> backend) {
    super(backend);
  }

  @Override
  @SuppressWarnings("rawtypes")
  public <N, S extends InternalKeyedState, V> S createStateInternal(
      N namespace,
      TypeSerializer<N> namespaces,
      org.apache.flink.api.common.state.v2.StateDescriptor<V> descriptor)
      throws Exception {
    if (descriptor.getTtlConfig().isEnabled()) {
      // The adaptor then finds this state by its name.
      StateDescriptor<?, ?> expiring = StateDescriptorUtils.transformFromV2ToV1(descriptor);
      expiring.enableTimeToLive(descriptor.getTtlConfig());
      getKeyedStateBackend().getOrCreateKeyedState(namespaces, expiring);
    }
    return super.createStateInternal(namespace, namespaces, descriptor);
  }

  @Override
  public void close() throws IOException {
    getKeyedStateBackend().close();
  }

  @Override
  public void dispose() {
    getKeyedStateBackend().dispose();
  }
}
