package org.apache.flink.weir;

import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.util.TestStreamEnvironment;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs the ITCases that {@code classes.txt} lists as {@code api}.
 *
 * <p>Arguments: the Flink version, the file for the results, the seconds that a test may take, and
 * a regular expression that selects classes.
 */
public final class Runner {
  /** For tests that bring no cluster, and would get one slot per core from Flink. */
  private static final int DEFAULT_PARALLELISM = 2;

  private static final long GRACE_MS = 5_000;

  /**
   * These process millions of records, which takes minutes in a development build. The limit of the
   * other classes stays low because some known failures wait until it expires.
   */
  private static final List<String> SLOW_CLASSES =
      List.of(
          "test.checkpointing.StateCheckpointedITCase",
          "test.checkpointing.StreamCheckpointingITCase");

  private static final int SLOW_FACTOR = 4;

  private Runner() {}

  public static void main(String[] arguments) throws Exception {
    Duration timeout = Duration.ofSeconds(Long.parseLong(arguments[2]));
    Launcher junit = LauncherFactory.create();
    try (PrintStream out = new PrintStream(arguments[1], StandardCharsets.UTF_8)) {
      for (String name : apiClasses(arguments[0])) {
        if (name.matches(arguments[3])) {
          Duration limit = timeout.multipliedBy(SLOW_CLASSES.contains(name) ? SLOW_FACTOR : 1);
          run(junit, "org.apache.flink." + name, new Results(name, out), limit);
        }
      }
    }
  }

  private static List<String> apiClasses(String line) throws IOException {
    byte[] list = Runner.class.getResourceAsStream("/classes.txt").readAllBytes();
    return new String(list, StandardCharsets.UTF_8)
        .lines()
        .map(row -> row.split(" +"))
        .filter(row -> row[0].equals("api") && List.of(row[1].split(",")).contains(line))
        .map(row -> row[2])
        .toList();
  }

  private static void run(Launcher junit, String name, Results results, Duration timeout)
      throws InterruptedException {
    Thread thread = new Thread(() -> execute(junit, name, results), name);
    thread.setContextClassLoader(Runner.class.getClassLoader());
    thread.setDaemon(true);
    thread.start();
    while (thread.isAlive() && results.silence().compareTo(timeout.plusMillis(GRACE_MS)) < 0) {
      thread.join(250);
      if (results.silence().compareTo(timeout) > 0 && results.markTimedOut()) {
        WeirCluster.cancelAll();
        thread.interrupt();
      }
    }
    WeirCluster.cancelAll();
    results.close();
  }

  private static void execute(Launcher junit, String name, Results results) {
    try {
      installEnvironment(name);
      TestPlan plan =
          junit.discover(
              LauncherDiscoveryRequestBuilder.request()
                  .selectors(DiscoverySelectors.selectClass(name))
                  .build());
      junit.execute(plan, results);
    } catch (IOException | RuntimeException | LinkageError cause) {
      results.write("FAIL", "(class)", cause);
    }
  }

  /** Flink refuses to create a local environment while another one is installed. */
  private static void installEnvironment(String name) throws IOException {
    String resource = "/" + name.replace('.', '/') + ".class";
    byte[] code = Runner.class.getResourceAsStream(resource).readAllBytes();
    if (new String(code, StandardCharsets.ISO_8859_1).contains("createLocalEnvironment")) {
      TestStreamEnvironment.unsetAsContext();
    } else {
      MiniCluster cluster = new MiniCluster(new MiniClusterConfiguration.Builder().build());
      TestStreamEnvironment.setAsContext(cluster, DEFAULT_PARALLELISM);
    }
  }
}
