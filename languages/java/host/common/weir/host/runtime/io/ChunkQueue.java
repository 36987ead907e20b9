package weir.host.runtime.io;

import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayDeque;
import java.util.Queue;

/**
 * The received bytes of an input that its operator has not read yet. The queue only grows while the
 * operator selects another input, and it then spills to a file so that the senders can go on.
 */
final class ChunkQueue implements Closeable {
  private static final int MAX_MEMORY_BYTES = 1 << 20;
  private static final int HEADER_BYTES = 2 * Integer.BYTES;

  /** Whole frames from one of the input's channels. */
  record Chunk(int channel, byte[] bytes) {}

  private final Path directory;
  private final Queue<Chunk> memory = new ArrayDeque<>();
  private long memoryBytes;
  private FileChannel file;
  private long readAt;
  private long writeAt;

  ChunkQueue(Path directory) {
    this.directory = directory;
  }

  boolean isEmpty() {
    return memory.isEmpty() && readAt == writeAt;
  }

  void add(Chunk chunk) throws IOException {
    if (readAt == writeAt && memoryBytes < MAX_MEMORY_BYTES) {
      memory.add(chunk);
      memoryBytes += chunk.bytes().length;
      return;
    }
    if (file == null) {
      Path path = Files.createTempFile(directory, "input-", ".spill");
      file =
          FileChannel.open(
              path,
              StandardOpenOption.READ,
              StandardOpenOption.WRITE,
              StandardOpenOption.DELETE_ON_CLOSE);
    }
    ByteBuffer header = ByteBuffer.allocate(HEADER_BYTES);
    write(header.putInt(chunk.channel()).putInt(chunk.bytes().length).flip());
    write(ByteBuffer.wrap(chunk.bytes()));
  }

  /** Returns null if the queue is empty. */
  Chunk poll() throws IOException {
    Chunk chunk = memory.poll();
    if (chunk != null) {
      memoryBytes -= chunk.bytes().length;
    } else if (readAt < writeAt) {
      ByteBuffer header = read(HEADER_BYTES);
      chunk = new Chunk(header.getInt(0), read(header.getInt(Integer.BYTES)).array());
      if (readAt == writeAt) {
        file.truncate(0);
        readAt = 0;
        writeAt = 0;
      }
    }
    return chunk;
  }

  /** Discards the content. */
  @Override
  public void close() throws IOException {
    memory.clear();
    readAt = writeAt;
    if (file != null) {
      file.close();
    }
  }

  private void write(ByteBuffer bytes) throws IOException {
    while (bytes.hasRemaining()) {
      writeAt += file.write(bytes, writeAt);
    }
  }

  private ByteBuffer read(int length) throws IOException {
    ByteBuffer bytes = ByteBuffer.allocate(length);
    while (bytes.hasRemaining()) {
      int read = file.read(bytes, readAt);
      if (read < 0) {
        throw new EOFException("A spill file in " + directory + " was truncated.");
      }
      readAt += read;
    }
    return bytes;
  }
}
