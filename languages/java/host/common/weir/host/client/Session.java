package weir.host.client;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages.Launch;
import weir.host.bridge.Messages.ProgramReply;
import weir.host.bridge.Messages.ProgramRequest;
import weir.host.library.RuntimeLibrary;

/** One run of a program, as the {@code weir} command has requested it. */
final class Session {
  private final Endpoint endpoint;
  private final Launch launch;

  Session(Endpoint endpoint) {
    this.endpoint = endpoint;
    this.launch = call(new ProgramRequest().launch(true)).launch();
  }

  /** Throws {@link WeirException} if the command or the cluster refuses the request. */
  ProgramReply call(ProgramRequest request) {
    ProgramReply reply = new ProgramReply(endpoint.call(request).message());
    if (reply.refused().isPresent()) {
      throw new WeirException(reply.refused().get());
    }
    return reply;
  }

  /** Returns when the command has finished with the program's jobs. */
  void awaitClose() {
    endpoint.next();
  }

  Launch launch() {
    return launch;
  }

  List<Path> jars() {
    return launch.jarPaths().stream().map(Path::of).toList();
  }

  /** {@link #jars}, and those of the runtime library that are not on the JVM's class path. */
  List<Path> classPath() {
    List<Path> all = new ArrayList<>(jars());
    if (launch.python()) {
      all.add(RuntimeLibrary.pythonJar());
    }
    return all;
  }

  Path scratch() {
    return Path.of(launch.scratchPath());
  }

  Configuration configuration() {
    return Configuration.fromMap(launch.settings());
  }
}
