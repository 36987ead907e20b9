package weir.host.state;

import java.io.IOException;
import java.util.Arrays;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Supplier;
import org.apache.flink.core.fs.FSDataInputStream;
import org.apache.flink.runtime.state.PhysicalStateHandleID;
import org.apache.flink.runtime.state.StreamStateHandle;
import org.apache.flink.runtime.state.memory.ByteStreamStateHandle;

/** A large stream within a {@link StateBlob}. It fetches the blob again only if it is read. */
final class BlobSlice implements StreamStateHandle {
  private static final long serialVersionUID = 1L;

  private final String name = UUID.randomUUID().toString();
  private final transient Supplier<byte[]> blob;
  private final int offset;
  private final int length;

  BlobSlice(Supplier<byte[]> blob, int offset, int length) {
    this.blob = blob;
    this.offset = offset;
    this.length = length;
  }

  @Override
  public FSDataInputStream openInputStream() throws IOException {
    byte[] bytes = Arrays.copyOfRange(blob.get(), offset, offset + length);
    return new ByteStreamStateHandle(name, bytes).openInputStream();
  }

  @Override
  public Optional<byte[]> asBytesIfInMemory() {
    return Optional.empty();
  }

  @Override
  public PhysicalStateHandleID getStreamStateHandleID() {
    return new PhysicalStateHandleID(name);
  }

  @Override
  public long getStateSize() {
    return length;
  }

  @Override
  public void discardState() {}
}
