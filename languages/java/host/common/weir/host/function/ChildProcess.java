package weir.host.function;

import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.Optional;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import weir.host.library.SubjectLookup;

/** Ties the life of this JVM to the process that has started it. */
public final class ChildProcess {
  private static final Duration PARENT_INTERVAL = Duration.ofSeconds(1);

  /** A failure message includes only the last lines of standard error. */
  private static final int HANG_FRAMES = 25;

  private static final int MAX_FRAMES = 128;

  public interface Service {
    void serve(Channel channel) throws IOException;
  }

  private ChildProcess() {}

  /** Never returns: threads that user code has started must not keep the process alive. */
  public static void run(Service service) {
    int status = 0;
    try {
      SubjectLookup.restore();
      System.setIn(InputStream.nullInputStream());
      endWithParent();
      preferAsOomVictim();
      Thread main = Thread.currentThread();
      onSignal("USR1", () -> printStack(main, HANG_FRAMES));
      onSignal(
          "URG",
          () ->
              Thread.getAllStackTraces()
                  .keySet()
                  .forEach(thread -> printStack(thread, MAX_FRAMES)));
      service.serve(new Channel());
    } catch (Channel.Disconnected expected) {
      // The regular end.
    } catch (Throwable unexpected) {
      status = 1;
      unexpected.printStackTrace();
    } finally {
      System.out.flush();
      // Shutdown hooks delete temporary files, such as the copy of Flink's planner.
      System.exit(status);
    }
  }

  /** Repeats the action in the background until it throws. */
  static void every(Duration interval, String name, Runnable action) {
    long millis = interval.toMillis();
    Executors.newSingleThreadScheduledExecutor(task -> new Thread(task, name))
        .scheduleWithFixedDelay(action, millis, millis, TimeUnit.MILLISECONDS);
  }

  /** A function that hangs would never notice the closed socket. */
  private static void endWithParent() {
    Optional<ProcessHandle> parent = ProcessHandle.current().parent();
    every(
        PARENT_INTERVAL,
        "parent",
        () -> {
          if (!ProcessHandle.current().parent().equals(parent)) {
            Runtime.getRuntime().halt(1);
          }
        });
  }

  private static void preferAsOomVictim() {
    try {
      Files.writeString(Path.of("/proc/self/oom_score_adj"), "1000");
    } catch (IOException unavailable) {
      // Only Linux has it.
    }
  }

  /** Uses reflection, because javac's warning about these classes cannot be suppressed. */
  private static void onSignal(String name, Runnable action) {
    try {
      Class<?> signal = Class.forName("sun.misc.Signal");
      Class<?> handler = Class.forName("sun.misc.SignalHandler");
      InvocationHandler run =
          (proxy, method, arguments) -> {
            action.run();
            return null;
          };
      Object proxy =
          Proxy.newProxyInstance(
              ChildProcess.class.getClassLoader(), new Class<?>[] {handler}, run);
      signal
          .getMethod("handle", signal, handler)
          .invoke(null, signal.getConstructor(String.class).newInstance(name), proxy);
    } catch (ReflectiveOperationException cause) {
      System.err.println("Cannot print stacks on SIG" + name + ": " + cause);
    }
  }

  /** The task manager recognizes the heading and the indentation, which are Python's. */
  private static void printStack(Thread thread, int frames) {
    var text = new StringBuilder("Thread \"" + thread.getName() + "\" (most recent call first):");
    Arrays.stream(thread.getStackTrace())
        .limit(frames)
        .forEach(frame -> text.append("\n  at ").append(frame));
    System.err.println(text);
  }
}
