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
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Frame;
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
    ObjectNode ended = Frame.header("ended");
    PackagedProgram program = null;
    try {
      program = load(session);
      program.invokeInteractiveModeForExecution();
    } catch (Throwable failure) {
      boolean lacksProperties =
          program != null
              && RuntimeProperties.areEmpty(session.properties())
              && RuntimeProperties.wereReadBy(program);
      ended.put("failure", Diagnosis.describe(failure, session.programName(), lacksProperties));
    }
    System.out.flush();
    session.call(ended);
    // Jobs that main() did not wait for may still use the class loader, or call System.exit().
    session.awaitClose();
    JvmExit.reportTo(null);
  }

  private static PackagedProgram load(Session session)
      throws IOException, ProgramInvocationException {
    if (session.followsTables()) {
      CallSites.redirect();
    }
    Configuration configuration = session.configuration();
    configuration.set(DeploymentOptions.TARGET, WeirExecutorFactory.NAME);
    String mainClass = session.mainClass().isEmpty() ? manifestMain(session) : session.mainClass();
    List<URL> classPath =
        UserCode.classPath(session.classPath(), session.properties(), session.scratch());
    UserClassLoaders.configure(classPath, configuration);
    RuntimeLibrary.initializeFileSystems(configuration);
    PackagedProgram program =
        PackagedProgram.newBuilder()
            .setUserClassPaths(classPath)
            .setEntryPointClassName(mainClass)
            .setConfiguration(configuration)
            .setArguments(session.arguments().toArray(String[]::new))
            .build();
    ClassLoader userCode = program.getUserCodeClassLoader();
    Thread.currentThread().setContextClassLoader(userCode);
    WeirExecutor executor = new WeirExecutor(session, userCode);
    if (session.followsTables()) {
      TableJobs.configure(session.describesAllTables(), executor::explain);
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
            session.programName()
                + " has no main class; name it with --class, or add Main-Class to the jar's"
                + " manifest");
      }
      return name.strip();
    }
  }
}
