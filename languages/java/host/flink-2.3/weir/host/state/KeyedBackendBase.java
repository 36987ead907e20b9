package weir.host.state;

import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.core.fs.CloseableRegistry;
import org.apache.flink.runtime.state.AbstractKeyedStateBackend;
import org.apache.flink.runtime.state.InternalKeyContextImpl;
import org.apache.flink.runtime.state.StateBackend.KeyedStateBackendParameters;
import org.apache.flink.runtime.state.metrics.LatencyTrackingStateConfig;
import org.apache.flink.runtime.state.metrics.SizeTrackingStateConfig;

/** The part of the keyed backend that is specific to Flink 2.3. */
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
        SizeTrackingStateConfig.newBuilder()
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

  @Override
  public void setCurrentKeyAndKeyGroup(K key, int keyGroup) {
    super.setCurrentKeyAndKeyGroup(key, keyGroup);
    keySelected(key, keyGroup);
  }

  /** Operators choose a state layout by this name, and the costs here are those of RocksDB. */
  @Override
  public String getBackendTypeIdentifier() {
    return "rocksdb";
  }
}
