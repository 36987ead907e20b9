package weir.host.state;

import java.io.IOException;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.RunnableFuture;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.state.AsyncSnapshotCallable;
import org.apache.flink.runtime.state.CheckpointStateOutputStream;
import org.apache.flink.runtime.state.CheckpointStreamFactory;
import org.apache.flink.runtime.state.CheckpointedStateScope;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyGroupRangeOffsets;
import org.apache.flink.runtime.state.KeyGroupsStateHandle;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.SnapshotResult;
import org.apache.flink.runtime.state.StateBackend.KeyedStateBackendParameters;
import org.apache.flink.util.StateMigrationException;

/** Weir's keyed backend, plus what Rust does: its handles also carry the store's snapshot. */
class TestKeyedBackend<K> extends WeirKeyedStateBackend<K> {
  final MemoryStore store;

  /** Replaces the options of each snapshot unless null. */
  CheckpointOptions forcedOptions;

  TestKeyedBackend(
      KeyedStateBackendParameters<K> parameters,
      ReadableConfig config,
      MemoryStore store,
      long memoryBytes)
      throws IOException, StateMigrationException {
    super(parameters, config, store, new MemoryBudget(memoryBytes), memoryBytes);
    this.store = store;
  }

  /** Loads the entries of a snapshot into a store, and returns the backend's own handle. */
  static KeyedStateHandle restore(byte[] snapshot, KeyGroupRange keyGroups, MemoryStore store)
      throws IOException {
    DataInputDeserializer in = new DataInputDeserializer(snapshot);
    byte[] metadata = BinaryFields.readBytes(in);
    while (in.available() > 0) {
      byte[] key = BinaryFields.readBytes(in);
      byte[] value = BinaryFields.readBytes(in);
      if (keyGroups.contains(StoreKeys.keyGroup(key))) {
        store.load(key, value);
      }
    }
    return new WeirKeyedStateHandle(keyGroups, metadata);
  }

  @Override
  public RunnableFuture<SnapshotResult<KeyedStateHandle>> snapshot(
      long checkpoint, long timestamp, CheckpointStreamFactory streams, CheckpointOptions options)
      throws IOException, StateMigrationException {
    RunnableFuture<SnapshotResult<KeyedStateHandle>> own =
        super.snapshot(
            checkpoint, timestamp, streams, forcedOptions == null ? options : forcedOptions);
    Future<Map<byte[], byte[]>> entries = store.lastSnapshot();
    return new AsyncSnapshotCallable<SnapshotResult<KeyedStateHandle>>() {
      @Override
      protected SnapshotResult<KeyedStateHandle> callInternal() throws Exception {
        own.run();
        KeyedStateHandle handle = own.get().getJobManagerOwnedSnapshot();
        if (handle == null) {
          return SnapshotResult.empty();
        }
        CheckpointStateOutputStream stream =
            streams.createCheckpointStateOutputStream(CheckpointedStateScope.EXCLUSIVE);
        snapshotCloseableRegistry.registerCloseable(stream);
        stream.write(encode((WeirKeyedStateHandle) handle, entries.get()));
        snapshotCloseableRegistry.unregisterCloseable(stream);
        return SnapshotResult.of(
            new KeyGroupsStateHandle(
                new KeyGroupRangeOffsets(getKeyGroupRange()), stream.closeAndGetHandle()));
      }

      @Override
      protected void cleanupProvidedResources() {}
    }.toAsyncSnapshotFutureTask(cancelStreamRegistry);
  }

  private static byte[] encode(WeirKeyedStateHandle handle, Map<byte[], byte[]> entries)
      throws IOException {
    DataOutputSerializer out = new DataOutputSerializer(1024);
    BinaryFields.writeBytes(out, handle.metadata());
    for (Map.Entry<byte[], byte[]> entry : entries.entrySet()) {
      BinaryFields.writeBytes(out, entry.getKey());
      BinaryFields.writeBytes(out, entry.getValue());
    }
    return out.getCopyOfBuffer();
  }
}
