package weir.host.runtime.job;

/** Creates daemon threads, so that a function that never returns cannot keep the JVM alive. */
public final class Threads {
  /** Functions see the name, and so do the tools that group a thread dump by it. */
  private static final ThreadGroup TASKS = new ThreadGroup("Flink Task Threads");

  private Threads() {}

  public static Thread create(String name, Runnable work) {
    return create(null, name, work);
  }

  public static Thread createForTask(String name, Runnable work) {
    return create(TASKS, name, work);
  }

  private static Thread create(ThreadGroup group, String name, Runnable work) {
    Thread thread = new Thread(group, work, name);
    thread.setDaemon(true);
    // A thread that is attached through JNI has no context class loader to inherit.
    if (thread.getContextClassLoader() == null) {
      thread.setContextClassLoader(Threads.class.getClassLoader());
    }
    return thread;
  }

  public static void start(String name, Runnable work) {
    create(name, work).start();
  }
}
