package weir.host.state;

import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.RunnableFuture;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.flink.api.common.state.State;
import org.apache.flink.api.common.state.StateDescriptor;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.fs.CloseableRegistry;
import org.apache.flink.metrics.groups.UnregisteredMetricsGroup;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.operators.testutils.MockEnvironment;
import org.apache.flink.runtime.state.CheckpointStreamFactory;
import org.apache.flink.runtime.state.CheckpointableKeyedStateBackend;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.runtime.state.KeyedStateBackend;
import org.apache.flink.runtime.state.KeyedStateBackendParametersImpl;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.SnapshotResult;
import org.apache.flink.runtime.state.StateBackend;
import org.apache.flink.runtime.state.VoidNamespace;
import org.apache.flink.runtime.state.VoidNamespaceSerializer;
import org.apache.flink.runtime.state.memory.MemCheckpointStreamFactory;
import org.apache.flink.util.concurrent.FutureUtils;

/** Opens and snapshots keyed backends for the tests that are not Flink's. */
final class Backends implements AutoCloseable {
  static final CheckpointStreamFactory STREAMS = new MemCheckpointStreamFactory(Integer.MAX_VALUE);

  final MockEnvironment environment = MockEnvironment.builder().build();
  final AtomicLong clock = new AtomicLong();
  int maxParallelism = 8;
  String operator = "test";

  <K> TestKeyedBackend<K> weir(long memoryBytes, TypeSerializer<K> keys, KeyedStateHandle... from)
      throws Exception {
    return (TestKeyedBackend<K>)
        open(new TestBackend(memoryBytes), keys, 0, 1, Arrays.asList(from));
  }

  <K> CheckpointableKeyedStateBackend<K> open(
      StateBackend backend,
      TypeSerializer<K> keys,
      int index,
      int parallelism,
      List<KeyedStateHandle> from)
      throws Exception {
    KeyGroupRange range =
        KeyGroupRangeAssignment.computeKeyGroupRangeForOperatorIndex(
            maxParallelism, parallelism, index);
    return backend.createKeyedStateBackend(
        new KeyedStateBackendParametersImpl<>(
            environment,
            environment.getJobID(),
            operator,
            keys,
            maxParallelism,
            range,
            environment.getTaskKvStateRegistry(),
            clock::get,
            new UnregisteredMetricsGroup(),
            from.stream()
                .map(each -> each.getIntersection(range))
                .filter(Objects::nonNull)
                .toList(),
            new CloseableRegistry()));
  }

  static <S extends State> S state(KeyedStateBackend<?> backend, StateDescriptor<S, ?> descriptor)
      throws Exception {
    return backend.getPartitionedState(
        VoidNamespace.INSTANCE, VoidNamespaceSerializer.INSTANCE, descriptor);
  }

  static RunnableFuture<SnapshotResult<KeyedStateHandle>> beginSnapshot(
      CheckpointableKeyedStateBackend<?> backend) throws Exception {
    return backend.snapshot(1, 1, STREAMS, CheckpointOptions.forCheckpointWithDefaultLocation());
  }

  static KeyedStateHandle finish(RunnableFuture<SnapshotResult<KeyedStateHandle>> snapshot)
      throws Exception {
    return FutureUtils.runIfNotDoneAndGet(snapshot).getJobManagerOwnedSnapshot();
  }

  static KeyedStateHandle snapshot(CheckpointableKeyedStateBackend<?> backend) throws Exception {
    return finish(beginSnapshot(backend));
  }

  @Override
  public void close() {
    try {
      environment.close();
    } catch (Exception cause) {
      throw new IllegalStateException(cause);
    }
  }
}
