package weir.host.python;

import java.io.IOException;
import java.lang.reflect.Field;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import javax.net.ServerSocketFactory;

/**
 * Closes PyFlink's Py4J gateway to other users of the machine. It runs any Java code for whoever
 * connects, and Flink's driver has no option for a token.
 */
final class OwnUserSockets extends ServerSocketFactory {
  /** The kernel can skip a row while other sockets open and close. */
  private static final int ATTEMPTS = 3;

  private OwnUserSockets() {}

  /** The gateway takes its unbound socket from the default factory, which has no setter. */
  static void install() throws ReflectiveOperationException {
    Field factory = ServerSocketFactory.class.getDeclaredField("theFactory");
    factory.setAccessible(true);
    factory.set(null, new OwnUserSockets());
  }

  @Override
  public ServerSocket createServerSocket() throws IOException {
    return new ServerSocket() {
      @Override
      public Socket accept() throws IOException {
        while (true) {
          Socket socket = super.accept();
          if (isOwn(
              (InetSocketAddress) socket.getRemoteSocketAddress(),
              (InetSocketAddress) socket.getLocalSocketAddress())) {
            return socket;
          }
          socket.close();
        }
      }
    };
  }

  @Override
  public ServerSocket createServerSocket(int port) throws IOException {
    return new ServerSocket(port);
  }

  @Override
  public ServerSocket createServerSocket(int port, int backlog) throws IOException {
    return new ServerSocket(port, backlog);
  }

  @Override
  public ServerSocket createServerSocket(int port, int backlog, InetAddress address)
      throws IOException {
    return new ServerSocket(port, backlog, address);
  }

  /** Whether this user has opened the connection, on this machine. */
  static boolean isOwn(InetSocketAddress client, InetSocketAddress server) throws IOException {
    for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
      if (isListedAsOwn(client, server)) {
        return true;
      }
    }
    return false;
  }

  private static boolean isListedAsOwn(InetSocketAddress client, InetSocketAddress server)
      throws IOException {
    String local = ":%04X".formatted(client.getPort());
    String remote = ":%04X".formatted(server.getPort());
    List<String> users = new ArrayList<>();
    for (Path table : List.of(Path.of("/proc/net/tcp"), Path.of("/proc/net/tcp6"))) {
      for (String line : Files.exists(table) ? Files.readAllLines(table) : List.<String>of()) {
        // Number, local address, remote address, ..., user, timeout, inode. A closed socket has no
        // inode, and may claim to be root's.
        String[] cells = line.trim().split(" +");
        if (cells[1].endsWith(local) && cells[2].endsWith(remote)) {
          users.add(cells[9].equals("0") ? "closed" : cells[7]);
        }
      }
    }
    int ownUser = (Integer) Files.getAttribute(Path.of("/proc/self"), "unix:uid");
    return client.getAddress().equals(server.getAddress())
        && !users.isEmpty()
        && users.stream().allMatch(Integer.toUnsignedString(ownUser)::equals);
  }
}
