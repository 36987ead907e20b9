package weir.host.state;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.function.Function;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.TypeSerializerSchemaCompatibility;
import org.apache.flink.api.common.typeutils.TypeSerializerSnapshot;
import org.apache.flink.api.common.typeutils.base.MapSerializer;
import org.apache.flink.api.common.typeutils.base.MapSerializerSnapshot;
import org.apache.flink.runtime.state.ttl.TtlStateFactory;
import org.apache.flink.runtime.state.ttl.TtlTimeProvider;
import org.apache.flink.util.StateMigrationException;

/**
 * Reconciles restored state with the serializers that the program registers.
 *
 * <p>After scaling in, a state has a schema from each old subtask, and these can differ. The first
 * one may reconfigure the serializer. Key groups that this serializer cannot read are migrated.
 */
final class SchemaEvolution {
  private final StateContext<?> context;
  private final SerializerSnapshots snapshots;
  private final TtlTimeProvider clock;
  private StateMigrationException failure;

  SchemaEvolution(StateContext<?> context, SerializerSnapshots snapshots, TtlTimeProvider clock) {
    this.context = context;
    this.snapshots = snapshots;
    this.clock = clock;
  }

  <N> TypeSerializer<N> namespaces(TypeSerializer<N> serializer, List<StateSchema> schemas)
      throws StateMigrationException {
    return withoutMigration(serializer, schemas, StateSchema::namespaces, "the namespaces of");
  }

  <T> TypeSerializer<T> timers(TypeSerializer<T> serializer, List<StateSchema> schemas)
      throws StateMigrationException {
    return withoutMigration(serializer, schemas, StateSchema::values, "the timers of");
  }

  /** Migrates the stored values where needed, and returns the serializer that reads all of them. */
  <V> TypeSerializer<V> values(TypeSerializer<V> registered, List<StateSchema> schemas)
      throws StateMigrationException {
    TypeSerializer<V> serializer = registered;
    List<StateSchema> outdated = new ArrayList<>();
    for (StateSchema schema : schemas) {
      StateSchema first = schemas.get(0);
      if (schema != first && Arrays.equals(schema.values(), first.values())) {
        if (outdated.contains(first)) {
          outdated.add(schema);
        }
        continue;
      }
      TypeSerializerSchemaCompatibility<V> result = resolve(serializer, schema);
      if (result.isCompatibleWithReconfiguredSerializer() && schema == first) {
        serializer = result.getReconfiguredSerializer();
      } else if (!result.isCompatibleAsIs()) {
        checkMapKeys(serializer, schema, result.isCompatibleAfterMigration());
        outdated.add(schema);
      }
    }
    boolean withTtl = TtlStateFactory.TtlSerializer.isTtlStateSerializer(registered);
    for (StateSchema schema : outdated) {
      migrate(schema, serializer, withTtl);
    }
    return serializer;
  }

  /** A state that is migrated in part must not be used or get into a snapshot. */
  void checkNoFailedMigration() throws StateMigrationException {
    if (failure != null) {
      throw new StateMigrationException(failure.getMessage(), failure);
    }
  }

  private <T> TypeSerializer<T> withoutMigration(
      TypeSerializer<T> registered,
      List<StateSchema> schemas,
      Function<StateSchema, byte[]> snapshot,
      String part)
      throws StateMigrationException {
    TypeSerializer<T> serializer = registered;
    for (StateSchema schema : schemas) {
      String what = "%s state '%s'".formatted(part, schema.name());
      TypeSerializerSnapshot<T> stored = snapshots.decode(snapshot.apply(schema), what);
      TypeSerializer<T> checked = SerializerSnapshots.requireSameFormat(registered, stored, what);
      serializer = schema == schemas.get(0) ? checked : serializer;
    }
    return serializer;
  }

  private <V> TypeSerializerSchemaCompatibility<V> resolve(
      TypeSerializer<V> serializer, StateSchema schema) throws StateMigrationException {
    TypeSerializerSnapshot<V> stored = storedValues(schema);
    TypeSerializerSchemaCompatibility<V> result = SerializerSnapshots.resolve(serializer, stored);
    if (result.isIncompatible()) {
      TypeSerializerSnapshot<V> current = serializer.snapshotConfiguration();
      throw new StateMigrationException(
          ("The new serializer of state '%s' (%s) is incompatible with the stored one (%s).%s "
                  + "Revert the change of its type, or rename the state to start it empty.")
              .formatted(
                  schema.name(),
                  StateTypes.name(current),
                  StateTypes.name(stored),
                  StateTypes.changedFields(stored, current)));
    }
    return result;
  }

  /** A serializer that needs migration is not reconfigured, so map keys must then fit as is. */
  @SuppressWarnings("unchecked")
  private <U> void checkMapKeys(TypeSerializer<?> serializer, StateSchema schema, boolean asIs)
      throws StateMigrationException {
    if (schema.kind() != StateKind.MAP) {
      return;
    }
    TypeSerializer<U> keys = ((MapSerializer<U, ?>) serializer).getKeySerializer();
    TypeSerializerSnapshot<?> stored = storedValues(schema);
    TypeSerializerSnapshot<U> storedKeys =
        ((MapSerializerSnapshot<U, ?>) stored).getKeySerializerSnapshot();
    if (asIs && !SerializerSnapshots.resolve(keys, storedKeys).isCompatibleAsIs()) {
      throw new StateMigrationException(
          ("The key schema of map state '%s' has changed, but migration for MapState currently "
                  + "only allows value schema evolutions. Revert the change of the key type, or "
                  + "rename the state to start it empty.")
              .formatted(schema.name()));
    }
  }

  private void migrate(StateSchema schema, TypeSerializer<?> serializer, boolean withTtl)
      throws StateMigrationException {
    TypeSerializerSnapshot<?> stored = storedValues(schema);
    try {
      new ValueMigration(schema, stored.restoreSerializer(), serializer, withTtl, clock)
          .run(context.cache);
    } catch (IOException | RuntimeException cause) {
      failure =
          new StateMigrationException(
              "Failed to migrate the state '%s' to its new serializer.".formatted(schema.name()),
              cause);
      throw failure;
    }
  }

  private <V> TypeSerializerSnapshot<V> storedValues(StateSchema schema)
      throws StateMigrationException {
    return snapshots.decode(schema.values(), "state '%s'".formatted(schema.name()));
  }
}
