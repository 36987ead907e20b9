package weir.host.tableapi;

import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.stream.Stream;
import org.apache.flink.api.dag.Pipeline;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.core.execution.JobStatusHook;
import org.apache.flink.table.api.ExplainDetail;
import org.apache.flink.table.api.ExplainFormat;
import org.apache.flink.table.api.TableConfig;
import org.apache.flink.table.api.internal.StatementSetImpl;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.delegation.Executor;
import org.apache.flink.table.delegation.Parser;
import org.apache.flink.table.delegation.Planner;
import org.apache.flink.table.operations.ModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.resource.ResourceManager;
import org.slf4j.LoggerFactory;
import weir.host.bridge.Messages.TableJob;
import weir.host.library.NeedsFlink;

/** Follows a program's table operations, so that its jobs can also be given to Weir's planner. */
public final class TableJobs {
  private static final ConfigOption<String> PLANNER =
      ConfigOptions.key("table.exec.planner").stringType().defaultValue("auto");

  /** Flink translates operations, generates their pipeline and submits it on one thread. */
  private static final ThreadLocal<Translation> LATEST = new ThreadLocal<>();

  private static final Map<Pipeline, TableJob> JOBS =
      Collections.synchronizedMap(new WeakHashMap<>());

  private static volatile boolean describesAll;
  private static volatile Explainer explainer;

  private record Translation(List<Transformation<?>> roots, TableJob job) {}

  /** Returns the native plan, or else the reason followed by Flink's plan. */
  public interface Explainer {
    String explain(TableJob job, ReadableConfig settings, String flinkPlan);
  }

  private TableJobs() {}

  /** With {@code all}, jobs are described even if they have not asked for Weir's planner. */
  public static void configure(boolean all, Explainer nativeExplainer) {
    describesAll = all;
    explainer = nativeExplainer;
  }

  /** See {@link CallSites}. */
  public static List<Operation> parse(Parser parser, String sql, Object caller) {
    List<Operation> operations = parser.parse(sql);
    Object owner =
        caller instanceof StatementSetImpl
            ? Definitions.field(StatementSetImpl.class, caller, "tableEnvironment")
            : caller;
    if (owner instanceof TableEnvironmentImpl tables && isFollowed(tables)) {
      try {
        operations.forEach(operation -> SqlText.remember(operation, sql, tables));
      } catch (RuntimeException failure) {
        // A job with this statement stays hosted.
        LoggerFactory.getLogger(TableJobs.class).debug("Cannot record a statement", failure);
      }
    }
    return operations;
  }

  /** See {@link CallSites}. */
  public static List<Transformation<?>> translate(
      Planner planner, List<ModifyOperation> operations, Object caller) {
    List<Transformation<?>> roots = planner.translate(operations);
    if (caller instanceof TableEnvironmentImpl tables && isFollowed(tables)) {
      LATEST.set(new Translation(roots, describe(tables, operations)));
    }
    return roots;
  }

  /** See {@link CallSites}. */
  public static String explain(
      Planner planner,
      List<Operation> operations,
      ExplainFormat format,
      ExplainDetail[] details,
      Object caller) {
    String flinkPlan = planner.explain(operations, format, details);
    if (!(caller instanceof TableEnvironmentImpl tables && isRequested(tables.getConfig()))) {
      return flinkPlan;
    }
    TableJob job = describe(tables, operations);
    Stream.of(details).map(ExplainDetail::name).forEach(job::addToDetails);
    // The jars of ADD JAR enter the settings only when a job is submitted.
    TableConfig settings = TableConfig.getDefault();
    settings.setRootConfiguration(tables.getConfig());
    ResourceManager resources =
        Definitions.field(TableEnvironmentImpl.class, tables, "resourceManager");
    resources.addJarConfiguration(settings);
    return explainer.explain(job, settings, flinkPlan);
  }

  /** See {@link CallSites}. */
  public static Pipeline createPipeline(
      Executor executor,
      List<Transformation<?>> roots,
      ReadableConfig settings,
      String name,
      Object caller) {
    return generated(roots, executor.createPipeline(roots, settings, name));
  }

  /** See {@link CallSites}. */
  public static Pipeline createPipeline(
      Executor executor,
      List<Transformation<?>> roots,
      ReadableConfig settings,
      String name,
      List<JobStatusHook> hooks,
      Object caller) {
    return generated(roots, executor.createPipeline(roots, settings, name, hooks));
  }

  private static Pipeline generated(List<Transformation<?>> roots, Pipeline pipeline) {
    Translation latest = LATEST.get();
    LATEST.remove();
    if (latest != null && latest.roots() == roots) {
      JOBS.put(pipeline, latest.job());
    }
    return pipeline;
  }

  /** Null if Weir's planner has nothing to say about the pipeline. */
  public static TableJob of(Pipeline pipeline, ReadableConfig settings) {
    TableJob job = JOBS.remove(pipeline);
    if (job == null && explainer != null && isRequested(settings)) {
      return hosted("it uses the DataStream API or a compiled plan").requested(true);
    }
    return job;
  }

  private static TableJob describe(
      TableEnvironmentImpl tables, List<? extends Operation> operations) {
    TableJob job;
    try {
      job = new ScriptWriter(tables).write(operations);
    } catch (NeedsFlink reason) {
      job = hosted(reason.getMessage());
    } catch (RuntimeException | LinkageError | StackOverflowError failure) {
      LoggerFactory.getLogger(TableJobs.class).debug("Cannot write a job as SQL", failure);
      job = hosted("it cannot be written as SQL: " + failure);
    }
    return job.requested(isRequested(tables.getConfig()));
  }

  private static TableJob hosted(String reason) {
    return new TableJob().needsFlink(reason);
  }

  private static boolean isFollowed(TableEnvironmentImpl tables) {
    return isRequested(tables.getConfig())
        || describesAll && !planner(tables.getConfig()).equals("flink");
  }

  private static boolean isRequested(ReadableConfig settings) {
    return planner(settings).equals("weir");
  }

  private static String planner(ReadableConfig settings) {
    return settings.get(PLANNER).strip().toLowerCase(Locale.ROOT);
  }
}
