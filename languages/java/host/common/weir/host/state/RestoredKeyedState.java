package weir.host.state;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.TypeSerializerSnapshot;
import org.apache.flink.runtime.state.BackendBuildingException;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.SavepointKeyedStateHandle;
import org.apache.flink.runtime.state.StateBackend.KeyedStateBackendParameters;
import org.apache.flink.util.StateMigrationException;
import weir.host.bridge.KeyValueStore;

/** The combined metadata of the state handles that a keyed backend starts from. */
record RestoredKeyedState<K>(
    TypeSerializer<K> keySerializer, long nextChunk, List<StateSchema> schemas) {

  /** Also copies the entries of a Flink savepoint into the store. */
  static <K> RestoredKeyedState<K> restore(
      KeyedStateBackendParameters<K> parameters, KeyValueStore store, SerializerSnapshots snapshots)
      throws BackendBuildingException {
    try {
      return combine(parameters, store, snapshots);
    } catch (IOException | StateMigrationException cause) {
      throw new BackendBuildingException("Failed to restore keyed state.", cause);
    }
  }

  private static <K> RestoredKeyedState<K> combine(
      KeyedStateBackendParameters<K> parameters, KeyValueStore store, SerializerSnapshots snapshots)
      throws IOException, StateMigrationException {
    TypeSerializer<K> keys = null;
    long nextChunk = 0;
    List<StateSchema> schemas = new ArrayList<>();
    for (KeyedStateHandle whole : parameters.getStateHandles()) {
      KeyedStateHandle handle =
          whole == null ? null : whole.getIntersection(parameters.getKeyGroupRange());
      if (handle == null) {
        continue;
      }
      KeyedMetadata metadata = read(handle, parameters, store, snapshots.userCode());
      TypeSerializerSnapshot<K> stored = snapshots.decode(metadata.keys(), "the key");
      TypeSerializer<K> checked =
          SerializerSnapshots.requireSameFormat(parameters.getKeySerializer(), stored, "the key");
      keys = keys == null ? checked : keys;
      nextChunk = Math.max(nextChunk, metadata.nextChunk());
      KeyGroupRange range = handle.getKeyGroupRange();
      metadata.schemas().forEach(schema -> schemas.add(schema.within(range)));
    }
    schemas.removeIf(schema -> schema.keyGroups().getNumberOfKeyGroups() == 0);
    return new RestoredKeyedState<>(
        keys == null ? parameters.getKeySerializer() : keys, nextChunk, schemas);
  }

  private static KeyedMetadata read(
      KeyedStateHandle handle,
      KeyedStateBackendParameters<?> parameters,
      KeyValueStore store,
      ClassLoader userCode)
      throws IOException, StateMigrationException {
    if (handle instanceof WeirKeyedStateHandle own) {
      return KeyedMetadata.decode(own.metadata());
    }
    if (handle instanceof SavepointKeyedStateHandle) {
      return new SavepointImport<>(parameters, store, userCode).copy(handle);
    }
    throw new StateMigrationException(
        "Cannot restore keyed state from %s. Weir reads only Flink's canonical savepoints."
            .formatted(handle.getClass().getSimpleName()));
  }
}
