package weir.host.inspect;

import java.io.IOException;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.util.FileUtils;
import weir.host.bridge.Messages.Databases;
import weir.host.bridge.Messages.JavaAnswer;
import weir.host.bridge.Messages.Question;
import weir.host.bridge.Messages.ResolvedTable;
import weir.host.cdc.CdcChecks;
import weir.host.cdc.CdcSource;
import weir.host.client.UserCode;
import weir.host.function.Channel;
import weir.host.function.ChildProcess;
import weir.host.function.Resolver;
import weir.host.function.Traces;
import weir.host.library.RuntimeLibrary;
import weir.host.library.UserClassLoaders;
import weir.host.runtime.Plan;
import weir.host.table.JarTables;

/** Answers the planner's questions about jars until the socket closes. */
public final class Main {
  private List<String> paths;
  private URLClassLoader loader;

  private Main() {}

  public static void main(String[] arguments) {
    ChildProcess.run(new Main()::serve);
  }

  private void serve(Channel channel) {
    while (true) {
      byte[] question = channel.receive(Channel.SETUP);
      try {
        JavaAnswer answer = answer(new Question(question));
        channel.send(Channel.BATCH, answer.flinkVersion(RuntimeLibrary.line()).encode());
      } catch (Throwable unexpected) {
        channel.send(Channel.ERROR, Traces.explain(unexpected));
      }
    }
  }

  private JavaAnswer answer(Question question) throws Exception {
    Databases databases = question.databases();
    if (databases.planPath().isPresent()) {
      return inspectProgram(databases, question.jarPaths());
    }
    useJars(question.jarPaths());
    if (question.subject() == Question.Subject.CALL) {
      return new Resolver(loader, new Configuration()).describe(question.call());
    }
    RuntimeLibrary.initializeFileSystems(new Configuration());
    if (question.subject() == Question.Subject.TABLE) {
      return JarTables.describe(question.table(), loader);
    }
    List<CdcSource> sources = new ArrayList<>();
    for (ResolvedTable table : databases.tables()) {
      sources.addAll(CdcSource.all(JarTables.graph(table, loader), loader).values());
    }
    return inspectDatabases(sources, databases);
  }

  private static JavaAnswer inspectProgram(Databases question, List<String> jars)
      throws IOException {
    byte[] plan = Files.readAllBytes(Path.of(question.planPath().orElseThrow()));
    Path scratch = Files.createTempDirectory("weir-classes-");
    try (URLClassLoader code =
        UserCode.classLoader(
            jars.stream().map(Path::of).toList(), "", Plan.classLoaderSettings(plan), scratch)) {
      Thread.currentThread().setContextClassLoader(code);
      return inspectDatabases(CdcSource.all(Plan.read(plan, code), code).values(), question);
    } finally {
      FileUtils.deleteDirectory(scratch.toFile());
    }
  }

  private static JavaAnswer inspectDatabases(Collection<CdcSource> sources, Databases question) {
    return new JavaAnswer().databases(CdcChecks.answer(sources, question.dropReplicationSlots()));
  }

  private void useJars(List<String> wanted) {
    if (!wanted.equals(paths)) {
      // The previous loader stays open: libraries keep the one that they first saw.
      loader = UserClassLoaders.ofPaths(wanted, new Configuration());
      paths = wanted;
    }
    Thread.currentThread().setContextClassLoader(loader);
  }
}
