package weir.host.function;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.FileDescriptor;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;

/**
 * Frames on the socket that is this JVM's standard input ({@code protocol.rs} in the task manager).
 */
public final class Channel {
  public static final byte SETUP = 'S';
  public static final byte BATCH = 'B';
  public static final byte ERROR = 'E';
  static final byte PART = 'M';
  static final byte READY = 'R';
  static final byte PROGRESS = 'T';
  static final byte FATAL = 'F';

  /** The parent has closed the socket, which tells this process to end. */
  static final class Disconnected extends RuntimeException {
    private static final long serialVersionUID = 1L;
  }

  // A NIO channel would close when user code interrupts the thread.
  private final DataInputStream input =
      new DataInputStream(new BufferedInputStream(new FileInputStream(FileDescriptor.in)));
  private final DataOutputStream output =
      new DataOutputStream(
          new BufferedOutputStream(new FileOutputStream(FileDescriptor.in), 1 << 16));

  Channel() {}

  public byte[] receive(byte expected) {
    try {
      byte tag = input.readByte();
      if (tag != expected) {
        throw new IllegalStateException("received frame " + tag + " instead of " + expected);
      }
      byte[] payload = new byte[Math.toIntExact(Long.reverseBytes(input.readLong()))];
      input.readFully(payload);
      return payload;
    } catch (IOException closed) {
      throw new Disconnected();
    }
  }

  public void send(byte tag, String text) {
    send(tag, text.getBytes(StandardCharsets.UTF_8));
  }

  public synchronized void send(byte tag, byte[] payload) {
    try {
      output.writeByte(tag);
      output.writeLong(Long.reverseBytes(payload.length));
      output.write(payload);
      output.flush();
    } catch (IOException closed) {
      throw new Disconnected();
    }
  }

  void waitUntilClosed() {
    try {
      input.transferTo(OutputStream.nullOutputStream());
    } catch (IOException closed) {
      throw new Disconnected();
    }
  }
}
