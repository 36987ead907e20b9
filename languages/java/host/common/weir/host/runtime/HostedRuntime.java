package weir.host.runtime;

import org.apache.flink.util.Preconditions;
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
      Preconditions.checkState(frame.type().equals("open"), "Unknown message %s", frame.type());
      AttemptSpec spec = new AttemptSpec(frame.header());
      Threads.start("Weir " + spec, new Attempt(spec, loaders));
    }
  }
}
