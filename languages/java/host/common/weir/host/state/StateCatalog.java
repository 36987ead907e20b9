package weir.host.state;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.util.StateMigrationException;

/** The names and schemas of a backend's states, whether registered or only restored. */
final class StateCatalog {
  /** {@code namespaces} is null for timers. */
  private record Registered(
      StateKind kind, TypeSerializer<?> namespaces, TypeSerializer<?> values) {}

  private final KeyGroupRange keyGroups;
  private final Map<Integer, String> namesById = new HashMap<>();
  private final Map<String, List<StateSchema>> restored = new LinkedHashMap<>();
  private final Map<String, Registered> registered = new LinkedHashMap<>();

  StateCatalog(KeyGroupRange keyGroups, List<StateSchema> schemas) throws StateMigrationException {
    this.keyGroups = keyGroups;
    for (StateSchema schema : schemas) {
      reserveId(schema.name());
      restored.computeIfAbsent(schema.name(), name -> new ArrayList<>()).add(schema);
    }
  }

  int reserveId(String name) throws StateMigrationException {
    int id = StoreKeys.stateId(name);
    String owner = namesById.computeIfAbsent(id, unused -> name);
    if (!owner.equals(name)) {
      throw new StateMigrationException(
          "The state names '%s' and '%s' have the same hash. Rename one of the states."
              .formatted(owner, name));
    }
    return id;
  }

  /** The schemas that a state has in the store, one for each subtask that it comes from. */
  List<StateSchema> restored(String name, StateKind kind) throws StateMigrationException {
    List<StateSchema> schemas = restored.getOrDefault(name, List.of());
    for (StateSchema schema : schemas) {
      checkKind(name, schema.kind(), kind);
    }
    if (registered.containsKey(name)) {
      checkKind(name, registered.get(name).kind(), kind);
    }
    return schemas;
  }

  /** Returns null unless the state is restored and not registered yet. */
  StateSchema anyRestored(String name) {
    return restored.containsKey(name) ? restored.get(name).get(0) : null;
  }

  /** From now on, all entries of the state are in the format of these serializers. */
  void register(
      String name, StateKind kind, TypeSerializer<?> namespaces, TypeSerializer<?> values) {
    restored.remove(name);
    registered.put(name, new Registered(kind, namespaces, values));
  }

  /** Taken anew for each snapshot, since a serializer's configuration can grow as it is used. */
  List<StateSchema> schemas() throws IOException {
    List<StateSchema> schemas = new ArrayList<>();
    restored.values().forEach(schemas::addAll);
    for (Map.Entry<String, Registered> entry : registered.entrySet()) {
      Registered state = entry.getValue();
      byte[] namespaces = state.namespaces() == null ? new byte[0] : encode(state.namespaces());
      schemas.add(
          new StateSchema(
              entry.getKey(), state.kind(), keyGroups, namespaces, encode(state.values())));
    }
    return schemas;
  }

  private static byte[] encode(TypeSerializer<?> serializer) throws IOException {
    return SerializerSnapshots.encode(serializer.snapshotConfiguration());
  }

  private static void checkKind(String name, StateKind existing, StateKind requested)
      throws StateMigrationException {
    if (existing != requested) {
      throw new StateMigrationException(
          ("The state '%s' is %s state, but the program registers it as %s state. "
                  + "Give the new state another name.")
              .formatted(name, existing, requested));
    }
  }
}
