package weir.host.runtime;

import weir.host.bridge.Endpoint;
import weir.host.bridge.Frame;
import weir.host.runtime.job.Threads;
import weir.host.runtime.protocol.AttemptSpec;

/** The entry point that a task manager calls to run Flink's operators in this JVM. */
public final class HostedRuntime {
  private HostedRuntime() {}

  /** Starts the attempts that Weir opens, and returns once Weir closes the endpoint. */
  public static void run(long endpoint) {
    Endpoint process = new Endpoint(endpoint);
    UserLoaders loaders = new UserLoaders();
    for (Frame frame = process.next(); frame != null; frame = process.next()) {
      AttemptSpec spec = new AttemptSpec(frame.message());
      Threads.start("Weir " + spec, new Attempt(spec, loaders));
    }
  }
}
