package weir.host.observe;

import java.lang.management.ManagementFactory;
import java.lang.management.ThreadInfo;
import java.util.Arrays;
import java.util.Comparator;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages.Stacks;

/** Sends the stacks of all threads. It takes no lock that user code can hold. */
public final class ThreadDump {
  private static final int MAX_FRAMES = 128;
  private static final int MAX_CHARACTERS = 1 << 20;

  private ThreadDump() {}

  public static void run(long endpoint) {
    var management = ManagementFactory.getThreadMXBean();
    ThreadInfo[] threads = management.dumpAllThreads(false, false, MAX_FRAMES);
    // Subtasks have deep stacks, and idle threads have shallow ones.
    Arrays.sort(threads, Comparator.comparingInt(thread -> -thread.getStackTrace().length));
    StringBuilder text = new StringBuilder();
    for (ThreadInfo thread : threads) {
      if (text.length() > MAX_CHARACTERS) {
        text.append("Further threads are omitted.\n");
        break;
      }
      describe(thread, text);
    }
    new Endpoint(endpoint).call(new Stacks().text(text.toString()));
  }

  /** {@link ThreadInfo#toString} stops after eight frames. */
  private static void describe(ThreadInfo thread, StringBuilder text) {
    text.append('"').append(thread.getThreadName()).append("\" ").append(thread.getThreadState());
    if (thread.getLockName() != null) {
      text.append(" on ").append(thread.getLockName());
    }
    if (thread.getLockOwnerName() != null) {
      text.append(" owned by \"").append(thread.getLockOwnerName()).append('"');
    }
    for (StackTraceElement frame : thread.getStackTrace()) {
      text.append("\n\tat ").append(frame);
    }
    text.append("\n\n");
  }
}
