package weir.host.client;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages.ExitStatus;
import weir.host.bridge.Messages.ProgramRequest;

/**
 * Coordinates the end of a process that has run a program.
 *
 * <p>A shutdown hook delays the program's {@code System.exit()} until the command has dealt with
 * its jobs. Unlike a security manager, that works on every Java version, but it cannot see the exit
 * status.
 */
public final class JvmExit {
  private static final long HOOK_TIMEOUT_SECONDS = 10;
  private static final CountDownLatch COMMAND_ENDED = new CountDownLatch(1);
  private static volatile Session session;
  private static volatile boolean exiting;

  static {
    Runtime.getRuntime().addShutdownHook(new Thread(JvmExit::onShutdown, "weir-exit"));
  }

  private JvmExit() {}

  static void reportTo(Session current) {
    session = current;
  }

  /**
   * Ends the process through the JVM, so that shutdown hooks run and temporary files are deleted.
   * If the command has succeeded, the status of a pending {@code System.exit()} applies.
   */
  public static void run(long endpoint) throws InterruptedException {
    int status = new ExitStatus(new Endpoint(endpoint).next().message()).code();
    session = null;
    System.out.flush();
    System.err.flush();
    if (exiting && status != 0) {
      Runtime.getRuntime().halt(status);
    }
    COMMAND_ENDED.countDown();
    if (!exiting) {
      new Thread(() -> System.exit(status), "weir-shutdown").start();
    }
    // A hook of the program may never return.
    TimeUnit.SECONDS.sleep(HOOK_TIMEOUT_SECONDS);
    Runtime.getRuntime().halt(status);
  }

  private static void onShutdown() {
    Session current = session;
    if (current == null) {
      return;
    }
    exiting = true;
    System.out.flush();
    current.call(new ProgramRequest().exit(caller()));
    try {
      COMMAND_ENDED.await();
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private static String caller() {
    for (StackTraceElement[] stack : Thread.getAllStackTraces().values()) {
      boolean inExit = false;
      for (StackTraceElement frame : stack) {
        if (frame.getClassName().equals("java.lang.Runtime")) {
          inExit |= frame.getMethodName().equals("exit");
        } else if (inExit && !frame.getClassName().matches("(java|jdk|scala)\\..*")) {
          return frame.toString();
        }
      }
    }
    return "an unknown location";
  }
}
