package weir.host.state;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;

/**
 * Describes the entries that one subtask has in the store. Its version also covers {@link
 * StoreKeys} and the stored values.
 *
 * @param keys the snapshot of the key serializer
 * @param nextChunk above the number of every list chunk
 */
record KeyedMetadata(byte[] keys, long nextChunk, List<StateSchema> schemas) {
  private static final int VERSION = 1;

  byte[] encode() throws IOException {
    DataOutputSerializer out = new DataOutputSerializer(1024);
    out.writeInt(VERSION);
    BinaryFields.writeBytes(out, keys);
    out.writeLong(nextChunk);
    out.writeInt(schemas.size());
    for (StateSchema schema : schemas) {
      BinaryFields.writeString(out, schema.name());
      BinaryFields.writeString(out, schema.kind().name());
      BinaryFields.writeRange(out, schema.keyGroups());
      BinaryFields.writeBytes(out, schema.namespaces());
      BinaryFields.writeBytes(out, schema.values());
    }
    return out.getCopyOfBuffer();
  }

  static KeyedMetadata decode(byte[] bytes) throws IOException {
    DataInputDeserializer in = new DataInputDeserializer(bytes);
    BinaryFields.checkVersion(in, VERSION, "keyed state");
    byte[] keys = BinaryFields.readBytes(in);
    long nextChunk = in.readLong();
    List<StateSchema> schemas = new ArrayList<>();
    for (int left = BinaryFields.readCount(in); left > 0; left--) {
      schemas.add(
          new StateSchema(
              BinaryFields.readString(in),
              BinaryFields.readName(in, StateKind.class),
              BinaryFields.readRange(in),
              BinaryFields.readBytes(in),
              BinaryFields.readBytes(in)));
    }
    return new KeyedMetadata(keys, nextChunk, schemas);
  }
}
