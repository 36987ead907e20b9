package weir.host.arrow;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;

/** Little-endian memory that is reused between batches. */
final class GrowingBuffer {
  private static final int MAX_BYTES = 1 << 30;

  private ByteBuffer data = ByteBuffer.allocate(256).order(ByteOrder.LITTLE_ENDIAN);

  ByteBuffer data() {
    return data;
  }

  ByteBuffer reserve(long bytes) {
    if (bytes > data.capacity()) {
      if (bytes > MAX_BYTES) {
        throw new IllegalArgumentException("more than 1 GiB of values in one batch");
      }
      byte[] larger = Arrays.copyOf(data.array(), (int) Math.min(bytes + bytes / 2, MAX_BYTES));
      data = ByteBuffer.wrap(larger).order(ByteOrder.LITTLE_ENDIAN);
    }
    return data;
  }

  void encode(int bytes, BatchEncoder out) {
    out.buffer(data.array(), bytes);
  }
}
