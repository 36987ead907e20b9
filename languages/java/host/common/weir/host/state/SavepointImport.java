package weir.host.state;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CancellationException;
import org.apache.flink.api.common.state.StateDescriptor;
import org.apache.flink.runtime.state.CompositeKeySerializationUtils;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.StateBackend.KeyedStateBackendParameters;
import org.apache.flink.runtime.state.StateSerializerProvider;
import org.apache.flink.runtime.state.metainfo.StateMetaInfoSnapshot;
import org.apache.flink.runtime.state.metainfo.StateMetaInfoSnapshot.CommonOptionsKeys;
import org.apache.flink.runtime.state.metainfo.StateMetaInfoSnapshot.CommonSerializerKeys;
import org.apache.flink.runtime.state.restore.FullSnapshotRestoreOperation;
import org.apache.flink.runtime.state.restore.KeyGroup;
import org.apache.flink.runtime.state.restore.KeyGroupEntry;
import org.apache.flink.runtime.state.restore.SavepointRestoreResult;
import org.apache.flink.runtime.state.restore.ThrowingIterator;
import org.apache.flink.util.StateMigrationException;
import weir.host.bridge.KeyValueStore;

/** Streams keyed state from a canonical Flink savepoint into the store, without deserializing. */
final class SavepointImport<K> {
  /** An imported list is a single chunk. */
  private static final long IMPORTED_CHUNK = 0;

  private final KeyedStateBackendParameters<K> parameters;
  private final ClassLoader userCode;
  private final WriteBuffer writes;
  private final int keyGroupBytes;

  SavepointImport(
      KeyedStateBackendParameters<K> parameters, KeyValueStore store, ClassLoader userCode) {
    this.parameters = parameters;
    this.userCode = userCode;
    this.writes = new WriteBuffer(store);
    this.keyGroupBytes =
        CompositeKeySerializationUtils.computeRequiredBytesInKeyGroupPrefix(
            parameters.getNumberOfKeyGroups());
  }

  KeyedMetadata copy(KeyedStateHandle handle) throws IOException, StateMigrationException {
    StateSerializerProvider<K> keys =
        StateSerializerProvider.fromNewRegisteredSerializer(parameters.getKeySerializer());
    KeyGroupRange range = handle.getKeyGroupRange();
    SavepointRestoreResult part =
        new FullSnapshotRestoreOperation<>(range, userCode, List.of(handle), keys).restore().next();
    List<StateSchema> schemas = new ArrayList<>();
    try (ThrowingIterator<KeyGroup> groups = part.getRestoredKeyGroups()) {
      for (StateMetaInfoSnapshot state : part.getStateMetaInfoSnapshots()) {
        schemas.add(schemaOf(state, range));
      }
      int[] ids = schemas.stream().mapToInt(schema -> StoreKeys.stateId(schema.name())).toArray();
      while (groups.hasNext()) {
        copy(groups.next(), schemas, ids);
      }
    }
    writes.publish();
    return new KeyedMetadata(
        SerializerSnapshots.encode(keys.getPreviousSerializerSnapshot()),
        IMPORTED_CHUNK + 1,
        schemas);
  }

  private void copy(KeyGroup group, List<StateSchema> schemas, int[] ids)
      throws IOException, StateMigrationException {
    try (ThrowingIterator<KeyGroupEntry> entries = group.getKeyGroupEntries()) {
      while (entries.hasNext()) {
        if (parameters.getCancelStreamRegistry().isClosed()) {
          throw new CancellationException("The task was canceled.");
        }
        KeyGroupEntry entry = entries.next();
        byte[] key = storeKey(group.getKeyGroupId(), ids[entry.getKvStateId()], entry.getKey());
        if (schemas.get(entry.getKvStateId()).kind() == StateKind.LIST) {
          key = StoreKeys.chunkKey(key, IMPORTED_CHUNK);
        }
        writes.put(key, entry.getValue(), entry.getValue().length);
      }
    }
  }

  private byte[] storeKey(int keyGroup, int stateId, byte[] flinkKey) {
    int length = flinkKey.length - keyGroupBytes;
    return ByteBuffer.allocate(StoreKeys.PREFIX_BYTES + length)
        .put(StoreKeys.prefix(keyGroup, stateId))
        .put(flinkKey, keyGroupBytes, length)
        .array();
  }

  private static StateSchema schemaOf(StateMetaInfoSnapshot state, KeyGroupRange range)
      throws IOException, StateMigrationException {
    byte[] values = encode(state, CommonSerializerKeys.VALUE_SERIALIZER);
    return switch (state.getBackendStateType()) {
      case PRIORITY_QUEUE ->
          new StateSchema(state.getName(), StateKind.TIMERS, range, new byte[0], values);
      case KEY_VALUE -> {
        String type = state.getOption(CommonOptionsKeys.KEYED_STATE_TYPE);
        StateKind kind = StateKind.of(StateDescriptor.Type.valueOf(type));
        byte[] namespaces = encode(state, CommonSerializerKeys.NAMESPACE_SERIALIZER);
        yield new StateSchema(state.getName(), kind, range, namespaces, values);
      }
      default ->
          throw new StateMigrationException(
              "The state '%s' in the savepoint has the unsupported type %s."
                  .formatted(state.getName(), state.getBackendStateType()));
    };
  }

  private static byte[] encode(StateMetaInfoSnapshot state, CommonSerializerKeys serializer)
      throws IOException {
    return SerializerSnapshots.encode(state.getTypeSerializerSnapshot(serializer));
  }
}
