package weir.host.client;

import java.io.IOException;
import java.net.URL;
import java.util.List;
import java.util.jar.Attributes;
import java.util.jar.JarFile;
import java.util.jar.Manifest;
import org.apache.flink.client.program.PackagedProgram;
import org.apache.flink.client.program.ProgramInvocationException;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.DeploymentOptions;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages.Launch;
import weir.host.bridge.Messages.ProgramRequest;
import weir.host.library.RuntimeLibrary;
import weir.host.library.UserClassLoaders;
import weir.host.tableapi.CallSites;
import weir.host.tableapi.TableJobs;

/** The entry point that calls a program's main(), as {@code flink run} does. */
public final class Launcher {
  private Launcher() {}

  public static void run(long endpoint) {
    Session session = new Session(new Endpoint(endpoint));
    JvmExit.reportTo(session);
    Launch launch = session.launch();
    ProgramRequest ended = new ProgramRequest();
    PackagedProgram program = null;
    try {
      program = load(session);
      program.invokeInteractiveModeForExecution();
      ended.returned(true);
    } catch (Throwable failure) {
      boolean lacksProperties =
          program != null
              && RuntimeProperties.areEmpty(launch.properties())
              && RuntimeProperties.wereReadBy(program);
      ended.failed(Diagnosis.describe(failure, launch.name(), lacksProperties));
    }
    System.out.flush();
    session.call(ended);
    // Jobs that main() did not wait for may still use the class loader, or call System.exit().
    session.awaitClose();
    JvmExit.reportTo(null);
  }

  private static PackagedProgram load(Session session)
      throws IOException, ProgramInvocationException {
    Launch launch = session.launch();
    if (launch.followsTables()) {
      CallSites.redirect();
    }
    Configuration configuration = session.configuration();
    configuration.set(DeploymentOptions.TARGET, WeirExecutorFactory.NAME);
    String mainClass = launch.mainClass().isEmpty() ? manifestMain(session) : launch.mainClass();
    List<URL> classPath =
        UserCode.classPath(session.classPath(), launch.properties(), session.scratch());
    UserClassLoaders.configure(classPath, configuration);
    RuntimeLibrary.initializeFileSystems(configuration);
    PackagedProgram program =
        PackagedProgram.newBuilder()
            .setUserClassPaths(classPath)
            .setEntryPointClassName(mainClass)
            .setConfiguration(configuration)
            .setArguments(launch.arguments().toArray(String[]::new))
            .build();
    ClassLoader userCode = program.getUserCodeClassLoader();
    Thread.currentThread().setContextClassLoader(userCode);
    WeirExecutor executor = new WeirExecutor(session, userCode);
    if (launch.followsTables()) {
      TableJobs.configure(launch.describesAllTables(), executor::explain);
    }
    WeirEnvironment.install(WeirExecutorFactory.activate(executor), configuration, userCode);
    return program;
  }

  private static String manifestMain(Session session) throws IOException {
    try (JarFile jar = new JarFile(session.jars().get(0).toFile(), false)) {
      Manifest manifest = jar.getManifest();
      Attributes attributes = manifest == null ? new Attributes() : manifest.getMainAttributes();
      String name = attributes.getValue(PackagedProgram.MANIFEST_ATTRIBUTE_ASSEMBLER_CLASS);
      if (name == null) {
        name = attributes.getValue(PackagedProgram.MANIFEST_ATTRIBUTE_MAIN_CLASS);
      }
      if (name == null || name.isBlank()) {
        throw new WeirException(
            session.launch().name()
                + " has no main class; name it with --class, or add Main-Class to the jar's"
                + " manifest");
      }
      return name.strip();
    }
  }
}
