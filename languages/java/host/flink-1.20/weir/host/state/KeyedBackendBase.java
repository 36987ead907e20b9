package weir.host.state;

import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.core.fs.CloseableRegistry;
import org.apache.flink.runtime.state.AbstractKeyedStateBackend;
import org.apache.flink.runtime.state.InternalKeyContextImpl;
import org.apache.flink.runtime.state.StateBackend.KeyedStateBackendParameters;
import org.apache.flink.runtime.state.metrics.LatencyTrackingStateConfig;

/** The part of the keyed backend that is specific to Flink 1.20. */
abstract class KeyedBackendBase<K> extends AbstractKeyedStateBackend<K> {
  KeyedBackendBase(
      KeyedStateBackendParameters<K> parameters, TypeSerializer<K> keys, ReadableConfig config) {
    super(
        parameters.getKvStateRegistry(),
        keys,
        parameters.getEnv().getUserCodeClassLoader().asClassLoader(),
        parameters.getEnv().getExecutionConfig(),
        parameters.getTtlTimeProvider(),
        LatencyTrackingStateConfig.newBuilder()
            .configure(config)
            .setMetricGroup(parameters.getMetricGroup())
            .build(),
        // Flink closes the registry in the parameters after the restore.
        new CloseableRegistry(),
        new InternalKeyContextImpl<>(
            parameters.getKeyGroupRange(), parameters.getNumberOfKeyGroups()));
  }

  abstract void keySelected(K key, int keyGroup);

  @Override
  public void setCurrentKey(K key) {
    super.setCurrentKey(key);
    keySelected(key, getCurrentKeyGroupIndex());
  }
}
