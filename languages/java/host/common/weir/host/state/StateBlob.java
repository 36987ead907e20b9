package weir.host.state;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.ObjIntConsumer;
import java.util.function.Supplier;
import java.util.stream.StreamSupport;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.checkpoint.FinishedOperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.StateObjectCollection;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyGroupRangeOffsets;
import org.apache.flink.runtime.state.KeyGroupsStateHandle;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.OperatorStateHandle;
import org.apache.flink.runtime.state.OperatorStateHandle.StateMetaInfo;
import org.apache.flink.runtime.state.OperatorStreamStateHandle;
import org.apache.flink.runtime.state.StateObject;
import org.apache.flink.runtime.state.StreamStateHandle;
import org.apache.flink.runtime.state.filesystem.FileStateHandle;
import org.apache.flink.runtime.state.memory.ByteStreamStateHandle;
import org.apache.flink.util.function.SupplierWithException;
import org.apache.flink.util.function.ThrowingConsumer;

/**
 * Everything that an operator instance has in a snapshot, apart from its keyed entries.
 *
 * <pre>
 * version | finished | has coordinator state | coordinator state
 *   | managed operator state | raw operator state | keyed metadata | raw keyed state
 * </pre>
 *
 * @param coordinator null if there is no coordinator state
 */
public record StateBlob(OperatorSubtaskState state, byte[] coordinator) {
  private static final int VERSION = 1;

  /** Larger streams are not kept in memory, since every subtask decodes every blob. */
  private static final int MAX_INLINE_BYTES = 64 << 10;

  /** A blob is restored as one array. */
  private static final long MAX_STREAM_BYTES = 2_000_000_000;

  /**
   * The state and the coordinator may be null. Returns an empty array if there is no state at all.
   *
   * @param files gets each stream that is in a file, and the offset in the result where it is left
   *     out
   */
  public static byte[] encode(
      OperatorSubtaskState stateOrNull, byte[] coordinator, ObjIntConsumer<String> files)
      throws IOException {
    OperatorSubtaskState state = stateOrNull == null ? noState() : stateOrNull;
    if (!state.hasState() && !state.isFinished() && coordinator == null) {
      return new byte[0];
    }
    if (state.getStateSize() > MAX_STREAM_BYTES) {
      throw new IOException(
          "An operator instance has more than 2 GB of operator and broadcast state. Move data to"
              + " keyed state.");
    }
    DataOutputSerializer out = new DataOutputSerializer(1024);
    out.writeInt(VERSION);
    out.writeBoolean(state.isFinished());
    out.writeBoolean(coordinator != null);
    if (coordinator != null) {
      BinaryFields.writeBytes(out, coordinator);
    }
    writeAll(out, state.getManagedOperatorState(), it -> writeOperatorState(out, it, files));
    writeAll(out, state.getRawOperatorState(), it -> writeOperatorState(out, it, files));
    writeAll(out, state.getManagedKeyedState(), it -> writeKeyedMetadata(out, it));
    writeAll(out, state.getRawKeyedState(), it -> writeRawKeyedState(out, it, files));
    return out.getCopyOfBuffer();
  }

  /** {@code blob} gives null or no bytes if there is no state. It may be called again later. */
  static StateBlob decode(Supplier<byte[]> blob) throws IOException {
    byte[] bytes = blob.get();
    if (bytes == null || bytes.length == 0) {
      return new StateBlob(noState(), null);
    }
    DataInputDeserializer in = new DataInputDeserializer(bytes);
    BinaryFields.checkVersion(in, VERSION, "operator state");
    boolean finished = in.readBoolean();
    byte[] coordinator = in.readBoolean() ? BinaryFields.readBytes(in) : null;
    OperatorSubtaskState state =
        OperatorSubtaskState.builder()
            .setManagedOperatorState(readAll(in, () -> readOperatorState(in, blob)))
            .setRawOperatorState(readAll(in, () -> readOperatorState(in, blob)))
            .setManagedKeyedState(readAll(in, () -> readKeyedMetadata(in)))
            .setRawKeyedState(readAll(in, () -> readRawKeyedState(in, blob)))
            .build();
    return new StateBlob(finished ? FinishedOperatorSubtaskState.INSTANCE : state, coordinator);
  }

  static OperatorSubtaskState noState() {
    return OperatorSubtaskState.builder().build();
  }

  private static <T> void writeAll(
      DataOutputSerializer out, Collection<T> handles, ThrowingConsumer<T, IOException> writer)
      throws IOException {
    out.writeInt(handles.size());
    for (T handle : handles) {
      writer.accept(handle);
    }
  }

  private static <T extends StateObject> StateObjectCollection<T> readAll(
      DataInputDeserializer in, SupplierWithException<T, IOException> reader) throws IOException {
    List<T> handles = new ArrayList<>();
    for (int left = BinaryFields.readCount(in); left > 0; left--) {
      handles.add(reader.get());
    }
    return new StateObjectCollection<>(handles);
  }

  private static void writeOperatorState(
      DataOutputSerializer out, OperatorStateHandle handle, ObjIntConsumer<String> files)
      throws IOException {
    writeAll(
        out,
        handle.getStateNameToPartitionOffsets().entrySet(),
        state -> {
          BinaryFields.writeString(out, state.getKey());
          BinaryFields.writeString(out, state.getValue().getDistributionMode().name());
          BinaryFields.writeOffsets(out, state.getValue().getOffsets());
        });
    writeStream(out, handle.getDelegateStateHandle(), files);
  }

  private static OperatorStateHandle readOperatorState(
      DataInputDeserializer in, Supplier<byte[]> blob) throws IOException {
    Map<String, StateMetaInfo> states = new LinkedHashMap<>();
    for (int left = BinaryFields.readCount(in); left > 0; left--) {
      String name = BinaryFields.readString(in);
      OperatorStateHandle.Mode mode = BinaryFields.readName(in, OperatorStateHandle.Mode.class);
      states.put(name, new StateMetaInfo(BinaryFields.readOffsets(in), mode));
    }
    return new OperatorStreamStateHandle(states, readStream(in, blob));
  }

  private static void writeKeyedMetadata(DataOutputSerializer out, KeyedStateHandle handle)
      throws IOException {
    BinaryFields.writeRange(out, handle.getKeyGroupRange());
    BinaryFields.writeBytes(out, ((WeirKeyedStateHandle) handle).metadata());
  }

  private static KeyedStateHandle readKeyedMetadata(DataInputDeserializer in) throws IOException {
    return new WeirKeyedStateHandle(BinaryFields.readRange(in), BinaryFields.readBytes(in));
  }

  private static void writeRawKeyedState(
      DataOutputSerializer out, KeyedStateHandle handle, ObjIntConsumer<String> files)
      throws IOException {
    KeyGroupsStateHandle raw = (KeyGroupsStateHandle) handle;
    BinaryFields.writeRange(out, raw.getKeyGroupRange());
    BinaryFields.writeOffsets(
        out,
        StreamSupport.stream(raw.getKeyGroupRange().spliterator(), false)
            .mapToLong(raw::getOffsetForKeyGroup)
            .toArray());
    writeStream(out, raw.getDelegateStateHandle(), files);
  }

  private static KeyedStateHandle readRawKeyedState(DataInputDeserializer in, Supplier<byte[]> blob)
      throws IOException {
    KeyGroupRange range = BinaryFields.readRange(in);
    KeyGroupRangeOffsets offsets = new KeyGroupRangeOffsets(range, BinaryFields.readOffsets(in));
    return new KeyGroupsStateHandle(offsets, readStream(in, blob));
  }

  private static void writeStream(
      DataOutputSerializer out, StreamStateHandle handle, ObjIntConsumer<String> files)
      throws IOException {
    if (handle instanceof FileStateHandle file) {
      out.writeInt((int) file.getStateSize());
      files.accept(file.getFilePath().getPath(), out.length());
    } else {
      BinaryFields.writeBytes(out, handle.asBytesIfInMemory().orElseThrow());
    }
  }

  private static StreamStateHandle readStream(DataInputDeserializer in, Supplier<byte[]> blob)
      throws IOException {
    int length = BinaryFields.readCount(in);
    if (length > MAX_INLINE_BYTES) {
      BlobSlice slice = new BlobSlice(blob, in.getPosition(), length);
      in.skipBytesToRead(length);
      return slice;
    }
    byte[] bytes = new byte[length];
    in.readFully(bytes);
    // Flink compares these handles by name.
    return new ByteStreamStateHandle(UUID.randomUUID().toString(), bytes);
  }
}
