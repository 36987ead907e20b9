package weir.host.state;

import java.io.IOException;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.TypeSerializerSchemaCompatibility;
import org.apache.flink.api.common.typeutils.TypeSerializerSnapshot;
import org.apache.flink.api.common.typeutils.TypeSerializerSnapshotSerializationUtil;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.StateSerializerProvider;
import org.apache.flink.util.StateMigrationException;

/** Stores serializer snapshots and compares them with a program's serializers. */
record SerializerSnapshots(ClassLoader userCode) {

  static byte[] encode(TypeSerializerSnapshot<?> snapshot) throws IOException {
    DataOutputSerializer out = new DataOutputSerializer(256);
    TypeSerializerSnapshotSerializationUtil.writeSerializerSnapshot(out, snapshot);
    return out.getCopyOfBuffer();
  }

  <T> TypeSerializerSnapshot<T> decode(byte[] bytes, String what) throws StateMigrationException {
    try {
      return TypeSerializerSnapshotSerializationUtil.readSerializerSnapshot(
          new DataInputDeserializer(bytes), userCode);
    } catch (IOException cause) {
      throw new StateMigrationException(
          "Cannot read the stored serializer of %s: %s".formatted(what, cause.getMessage()), cause);
    }
  }

  /** Applies the rules of the Flink version in use, such as whether TTL may be turned on. */
  static <T> TypeSerializerSchemaCompatibility<T> resolve(
      TypeSerializer<T> serializer, TypeSerializerSnapshot<T> stored) {
    return StateSerializerProvider.fromPreviousSerializerSnapshot(stored)
        .registerNewSerializerForRestoredState(serializer);
  }

  /**
   * Checks a serializer whose output is part of store keys, which cannot be migrated.
   *
   * @return the serializer, reconfigured if that is needed
   */
  static <T> TypeSerializer<T> requireSameFormat(
      TypeSerializer<T> serializer, TypeSerializerSnapshot<T> stored, String what)
      throws StateMigrationException {
    TypeSerializerSchemaCompatibility<T> result = resolve(serializer, stored);
    if (result.isIncompatible() || result.isCompatibleAfterMigration()) {
      TypeSerializerSnapshot<T> current = serializer.snapshotConfiguration();
      throw new StateMigrationException(
          ("The new serializer of %s (%s) must be compatible with the stored one (%s) without "
                  + "migration.%s Revert the change of this type, or start without this state.")
              .formatted(
                  what,
                  StateTypes.name(current),
                  StateTypes.name(stored),
                  StateTypes.changedFields(stored, current)));
    }
    return result.isCompatibleAsIs() ? serializer : result.getReconfiguredSerializer();
  }
}
