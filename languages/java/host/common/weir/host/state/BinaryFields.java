package weir.host.state;

import java.io.EOFException;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.KeyGroupRange;

/** The field encodings that the stored formats share. */
final class BinaryFields {
  private BinaryFields() {}

  static void writeBytes(DataOutputSerializer out, byte[] bytes) throws IOException {
    out.writeInt(bytes.length);
    out.write(bytes);
  }

  static byte[] readBytes(DataInputDeserializer in) throws IOException {
    byte[] bytes = new byte[readCount(in)];
    in.readFully(bytes);
    return bytes;
  }

  static void writeString(DataOutputSerializer out, String text) throws IOException {
    writeBytes(out, text.getBytes(StandardCharsets.UTF_8));
  }

  static String readString(DataInputDeserializer in) throws IOException {
    return new String(readBytes(in), StandardCharsets.UTF_8);
  }

  static <E extends Enum<E>> E readName(DataInputDeserializer in, Class<E> type)
      throws IOException {
    String name = readString(in);
    try {
      return Enum.valueOf(type, name);
    } catch (IllegalArgumentException cause) {
      throw new IOException("The stored state has the unknown kind '" + name + "'.", cause);
    }
  }

  static void writeRange(DataOutputSerializer out, KeyGroupRange range) throws IOException {
    out.writeInt(range.getStartKeyGroup());
    out.writeInt(range.getEndKeyGroup());
  }

  static KeyGroupRange readRange(DataInputDeserializer in) throws IOException {
    return KeyGroupRange.of(in.readInt(), in.readInt());
  }

  static void writeOffsets(DataOutputSerializer out, long[] offsets) throws IOException {
    out.writeInt(offsets.length);
    for (long offset : offsets) {
      out.writeLong(offset);
    }
  }

  static long[] readOffsets(DataInputDeserializer in) throws IOException {
    long[] offsets = new long[readCount(in)];
    for (int i = 0; i < offsets.length; i++) {
      offsets[i] = in.readLong();
    }
    return offsets;
  }

  /** Reads the number of following items, each of which has at least one byte. */
  static int readCount(DataInputDeserializer in) throws IOException {
    int count = in.readInt();
    if (count < 0 || count > in.available()) {
      throw new EOFException("The stored state is truncated or corrupt.");
    }
    return count;
  }

  static void checkVersion(DataInputDeserializer in, int supported, String what)
      throws IOException {
    int version = in.readInt();
    if (version != supported) {
      throw new IOException(
          ("The %s has format version %d, but this release of Weir reads only version %d. "
                  + "Restore it with the release that wrote it, or a newer one.")
              .formatted(what, version, supported));
    }
  }
}
