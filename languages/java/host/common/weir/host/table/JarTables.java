package weir.host.table;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.ServiceConfigurationError;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.util.Preconditions;
import org.apache.flink.util.TemporaryClassLoaderContext;
import weir.host.bridge.Messages.JarTableDescription;
import weir.host.bridge.Messages.JarVertex;
import weir.host.bridge.Messages.JavaAnswer;
import weir.host.bridge.Messages.ResolvedJar;
import weir.host.bridge.Messages.ResolvedTable;
import weir.host.library.NeedsFlink;
import weir.host.runtime.Plan;

/** Plans the connectors that run in the JVM of a native job. */
public final class JarTables {
  /** What a description assumes about the job. */
  private static final Map<String, String> ANY_JOB =
      Map.of(CheckpointingOptions.CHECKPOINTING_INTERVAL.key(), "1 min");

  private JarTables() {}

  public static JavaAnswer describe(ResolvedTable resolved, ClassLoader loader) {
    JarTable table = JarTable.of(resolved);
    JavaAnswer answer = new JavaAnswer();
    try {
      return answer.table(planWithoutCreating(table, loader).description());
    } catch (NeedsFlink reason) {
      return answer.needsFlink(Failures.explain(table, reason));
    } catch (Exception | LinkageError | ServiceConfigurationError failure) {
      return answer.mistake(Failures.explain(table, failure));
    }
  }

  /** The operators of a JarTable. */
  public static JobGraph graph(ResolvedTable resolved, ClassLoader loader) throws IOException {
    JarTable table = JarTable.of(resolved);
    try {
      return planWithoutCreating(table, loader).graph();
    } catch (Exception | LinkageError | ServiceConfigurationError failure) {
      throw cannotOpen(table, failure);
    }
  }

  /** The causes are left out, because they list the table's options. */
  private static IOException cannotOpen(JarTable table, Throwable failure) {
    return new IOException(
        "Cannot open table '%s': %s".formatted(table.name(), Failures.explain(table, failure)));
  }

  /**
   * Returns one {@link Plan} for all tables of a job. It contains the tables' secrets.
   *
   * @param jobSettings Flink's configuration, with a checkpoint interval if there are checkpoints
   */
  public static byte[] translate(
      List<ResolvedJar> jars, Map<String, String> jobSettings, ClassLoader loader)
      throws IOException {
    Preconditions.checkArgument(!jars.isEmpty(), "The job has no connector jars.");
    JobGraph job = translateJar(jars.get(0), jobSettings, loader);
    for (int index = 1; index < jars.size(); index++) {
      translateJar(jars.get(index), jobSettings, loader).getVertices().forEach(job::addVertex);
    }
    return Plan.write(job, Map.of());
  }

  private static JobGraph translateJar(
      ResolvedJar jar, Map<String, String> jobSettings, ClassLoader loader) throws IOException {
    JarTable table = JarTable.of(jar.table());
    Fragment fragment;
    try {
      fragment = plan(table, jar.uid(), jobSettings, loader);
    } catch (Exception | LinkageError | ServiceConfigurationError failure) {
      throw cannotOpen(table, failure);
    }
    // How a sink merges rows does not affect its operators.
    JarTableDescription stored = jar.description().mergedBy("");
    if (!stored.equals(fragment.description().mergedBy(""))) {
      throw new SuppressRestartsException(
          new IOException(
              ("The connector of table '%s' no longer has the operators with which the job was"
                      + " planned, because the table or the connector's jar has changed. Deploy or"
                      + " submit the script again.\nPlanned: %s\nNow: %s")
                  .formatted(table.name(), summary(stored), summary(fragment.description()))));
    }
    return fragment.graph();
  }

  private static String summary(JarTableDescription table) {
    List<String> chains = new ArrayList<>();
    for (JarVertex vertex : table.vertices()) {
      int own = vertex.parallelism();
      chains.add(vertex.name() + (own == 0 ? "" : " with parallelism " + own));
    }
    return "%s, %s, %s"
        .formatted(chains, table.changes(), table.bounded() ? "bounded" : "unbounded");
  }

  private static Fragment planWithoutCreating(JarTable table, ClassLoader loader)
      throws IOException, ReflectiveOperationException {
    TemporaryClassLoaderContext context = TemporaryClassLoaderContext.of(loader);
    try (context;
        IcebergScratchCatalog catalog = new IcebergScratchCatalog(table, loader)) {
      return plan(catalog.table(), "", ANY_JOB, loader);
    }
  }

  private static Fragment plan(
      JarTable table, String uid, Map<String, String> jobSettings, ClassLoader loader)
      throws IOException, ClassNotFoundException {
    TemporaryClassLoaderContext context = TemporaryClassLoaderContext.of(loader);
    try (context) {
      TablePlanner planner = new TablePlanner(table, jobSettings, loader);
      Topology topology = table.isSink() ? Insert.plan(planner) : Scan.plan(planner);
      return Fragment.of(table, topology, uid, loader);
    }
  }
}
