package weir.host.state;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Supplier;
import org.apache.flink.core.fs.FSDataInputStream;
import org.apache.flink.runtime.state.PhysicalStateHandleID;
import org.apache.flink.runtime.state.StreamStateHandle;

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
  public FSDataInputStream openInputStream() {
    return new Input(ByteBuffer.wrap(blob.get(), offset, length).slice());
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

  /** Flink's own stream over an array would need a copy of the slice. */
  private static final class Input extends FSDataInputStream {
    private final ByteBuffer bytes;

    Input(ByteBuffer bytes) {
      this.bytes = bytes;
    }

    @Override
    public void seek(long position) throws IOException {
      if (position < 0 || position > bytes.limit()) {
        throw new IOException("The stored state is truncated or corrupt.");
      }
      bytes.position((int) position);
    }

    @Override
    public long getPos() {
      return bytes.position();
    }

    @Override
    public int read() {
      return bytes.hasRemaining() ? Byte.toUnsignedInt(bytes.get()) : -1;
    }

    @Override
    public int read(byte[] target, int from, int wanted) {
      int count = Math.min(wanted, bytes.remaining());
      bytes.get(target, from, count);
      return count == 0 && wanted > 0 ? -1 : count;
    }
  }
}
