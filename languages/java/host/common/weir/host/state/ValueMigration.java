package weir.host.state;

import java.io.IOException;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.common.typeutils.base.ListSerializer;
import org.apache.flink.api.common.typeutils.base.MapSerializer;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.ttl.TtlTimeProvider;
import org.apache.flink.runtime.state.ttl.TtlValue;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Rewrites the stored values of a state that is not in the cache yet, a page at a time. */
final class ValueMigration {
  private static final Logger LOG = LoggerFactory.getLogger(ValueMigration.class);

  private final StateSchema schema;
  private final TypeSerializer<Object> from;
  private final TypeSerializer<Object> to;
  private final boolean withTtl;
  private final TtlTimeProvider clock;
  private final DataInputDeserializer in = new DataInputDeserializer();
  private final DataOutputSerializer out = new DataOutputSerializer(256);

  ValueMigration(
      StateSchema schema,
      TypeSerializer<?> from,
      TypeSerializer<?> to,
      boolean withTtl,
      TtlTimeProvider clock) {
    this.schema = schema;
    this.from = elementSerializer(schema.kind(), from);
    this.to = elementSerializer(schema.kind(), to);
    this.withTtl = withTtl;
    this.clock = clock;
  }

  void run(StateCache cache) throws IOException {
    LOG.info("Migrating the state '{}' in {}.", schema.name(), schema.keyGroups());
    int stateId = StoreKeys.stateId(schema.name());
    for (StateScan scan = new StateScan(cache.store, stateId, schema.keyGroups());
        scan.hasNext(); ) {
      Page.Item item = scan.next();
      in.setBuffer(item.value());
      out.clear();
      switch (schema.kind()) {
        case LIST -> migrateChunk();
        case MAP -> migrateMapValue();
        default -> migrateElement();
      }
      cache.writes.put(item.key(), out.getSharedBuffer(), out.length());
    }
    cache.writes.publish();
  }

  private void migrateChunk() throws IOException {
    migrateElement();
    while (in.available() > 0) {
      out.write(in.readByte());
      migrateElement();
    }
  }

  private void migrateMapValue() throws IOException {
    boolean wasNull = in.readBoolean();
    Object value = adjustTtl(wasNull ? null : from.deserialize(in));
    out.writeBoolean(value == null);
    if (value != null) {
      to.serialize(value, out);
    }
  }

  private void migrateElement() throws IOException {
    to.serialize(adjustTtl(from.deserialize(in)), out);
  }

  private Object adjustTtl(Object value) {
    if (value instanceof TtlValue<?> wrapped) {
      return withTtl ? wrapped : wrapped.getUserValue();
    }
    return withTtl ? new TtlValue<>(value, clock.currentTimestamp()) : value;
  }

  @SuppressWarnings("unchecked")
  private static TypeSerializer<Object> elementSerializer(StateKind kind, TypeSerializer<?> state) {
    return switch (kind) {
      case LIST -> ((ListSerializer<Object>) state).getElementSerializer();
      case MAP -> ((MapSerializer<?, Object>) state).getValueSerializer();
      default -> (TypeSerializer<Object>) state;
    };
  }
}
