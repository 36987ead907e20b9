package weir.host.client;

import static org.apache.flink.configuration.CheckpointingOptions.CHECKPOINTING_INTERVAL;

import java.time.Duration;
import java.util.List;
import java.util.function.Supplier;
import org.apache.flink.api.common.ExecutionConfig;
import org.apache.flink.api.common.RuntimeExecutionMode;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.client.program.StreamContextEnvironment;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.CoreOptions;
import org.apache.flink.configuration.ExecutionOptions;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.core.execution.PipelineExecutorServiceLoader;
import org.apache.flink.datastream.impl.ExecutionContextEnvironment;
import org.apache.flink.runtime.state.KeyGroupRangeAssignment;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.InputFormatOperatorFactory;
import org.apache.flink.streaming.api.operators.InputSelectable;
import org.apache.flink.streaming.api.transformations.LegacySourceTransformation;
import org.apache.flink.streaming.api.transformations.WithBoundedness;

/** What {@code getExecutionEnvironment()} returns. As on MSF, checkpoints are on by default. */
@SuppressWarnings("try") // Flink's close() declares Exception.
public final class WeirEnvironment extends StreamContextEnvironment {
  /** Compared by identity, to tell it from the same interval set by the program. */
  private static final Duration DEFAULT_INTERVAL = Duration.ofMinutes(1);

  /** Marks the default for the DataStream V2 API, whose environment copies the interval. */
  private static final ConfigOption<Boolean> DEFAULT_OF_V2 =
      ConfigOptions.key("weir.internal.default-checkpoint-interval")
          .booleanType()
          .defaultValue(false);

  /** Marks a graph whose sources all end. For legacy sources, only the transformations know. */
  static final ConfigOption<Boolean> BOUNDED =
      ConfigOptions.key("weir.internal.bounded").booleanType().defaultValue(false);

  /** Marks a graph whose default parallelism the program has chosen, and which must keep it. */
  static final ConfigOption<Boolean> KEEPS_PARALLELISM =
      ConfigOptions.key("weir.internal.keeps-parallelism").booleanType().defaultValue(false);

  private static final ConfigOption<String> PRECEDENCE =
      ConfigOptions.key("parallelism.precedence").stringType().defaultValue("application");

  private static final String PARALLELISM_KEY = CoreOptions.DEFAULT_PARALLELISM.key();

  final ParallelismCalls parallelismCalls = new ParallelismCalls();

  private final ClassLoader userCode;
  private final Configuration given;
  private final boolean isBeam =
      StackWalker.getInstance().walk(frames -> frames.anyMatch(WeirEnvironment::isOfBeam));
  private boolean setsParallelism;
  private boolean lastGraphIsBounded;

  /** Compared by identity, to notice the same parallelism set through the ExecutionConfig. */
  private String watchedParallelism;

  /** {@code given} are Weir's settings, and {@code own} those that the program has passed. */
  private WeirEnvironment(
      PipelineExecutorServiceLoader executors,
      Configuration given,
      Configuration own,
      ClassLoader userCode) {
    super(executors, withoutZeroInterval(merged(given, own)), userCode, false, true);
    this.userCode = userCode;
    this.given = given;
    setsParallelism = own.contains(CoreOptions.DEFAULT_PARALLELISM);
    watchParallelism();
    applyDefaultInterval(merged(given, own), configuration);
  }

  private static Configuration merged(Configuration given, Configuration own) {
    Configuration merged = new Configuration(given);
    merged.addAll(own);
    return merged;
  }

  static void install(
      PipelineExecutorServiceLoader executors, Configuration base, ClassLoader userCode) {
    initializeContextEnvironment(own -> new WeirEnvironment(executors, base, own, userCode));
    Configuration forV2 = withoutZeroInterval(base);
    applyDefaultInterval(base, forV2);
    forV2.set(DEFAULT_OF_V2, hasDefaultInterval(forV2));
    ExecutionContextEnvironment.setAsContext(executors, forV2, userCode);
    FlinkLine.installLegacyEnvironment(executors, withoutZeroInterval(base), userCode);
  }

  private static void applyDefaultInterval(Configuration settings, Configuration target) {
    if (!settings.contains(CHECKPOINTING_INTERVAL)
        && settings.get(ExecutionOptions.RUNTIME_MODE) != RuntimeExecutionMode.BATCH) {
      target.set(CHECKPOINTING_INTERVAL, DEFAULT_INTERVAL);
    }
  }

  /** Whether checkpoints are on only because nobody has turned them off. */
  public static boolean hasDefaultInterval(Configuration configuration) {
    Duration interval = configuration.getOptional(CHECKPOINTING_INTERVAL).orElse(null);
    return interval == DEFAULT_INTERVAL
        || configuration.get(DEFAULT_OF_V2) && DEFAULT_INTERVAL.equals(interval);
  }

  /** Stores the value as text, which each of Flink's setters replaces with a number. */
  private void watchParallelism() {
    watchedParallelism = configuration.getString(PARALLELISM_KEY, null);
    if (watchedParallelism != null) {
      configuration.setString(PARALLELISM_KEY, watchedParallelism);
    }
  }

  private void noticeParallelism() {
    if (configuration.getString(PARALLELISM_KEY, null) != watchedParallelism) {
      setsParallelism = getParallelism() != ExecutionConfig.PARALLELISM_DEFAULT;
      watchParallelism();
    }
  }

  @Override
  public int getParallelism() {
    ParallelismCalls.noteCaller(this);
    return super.getParallelism();
  }

  @Override
  public StreamExecutionEnvironment setParallelism(int parallelism) {
    ParallelismCalls.noteCaller(this);
    return super.setParallelism(parallelism);
  }

  @Override
  public ExecutionConfig getConfig() {
    ParallelismCalls.noteCaller(this);
    return super.getConfig();
  }

  /** The Table API passes the program's TableConfig. */
  @Override
  public void configure(ReadableConfig settings, ClassLoader loader) {
    noticeParallelism();
    setsParallelism |=
        settings != configuration
            && settings.getOptional(CoreOptions.DEFAULT_PARALLELISM).isPresent();
    super.configure(settings, loader);
    watchParallelism();
  }

  /**
   * Beam divides a source into this many splits, or else into one for each subtask, which would
   * leave further subtasks idle after a rescale.
   */
  @Override
  public int getMaxParallelism() {
    int configured = super.getMaxParallelism();
    boolean isTranslating =
        isBeam
            && StackWalker.getInstance()
                .walk(frames -> frames.skip(1).limit(1).anyMatch(WeirEnvironment::isOfBeam));
    return configured <= 0 && isTranslating
        ? KeyGroupRangeAssignment.computeDefaultMaxParallelism(Math.max(1, getParallelism()))
        : configured;
  }

  private static boolean isOfBeam(StackWalker.StackFrame frame) {
    return frame.getClassName().startsWith("org.apache.beam.runners.flink.");
  }

  @Override
  public StreamGraph getStreamGraph(boolean clearTransformations) {
    StreamGraph graph = generate(transformations, () -> super.getStreamGraph(false));
    if (clearTransformations) {
      transformations.clear();
    }
    return graph;
  }

  @Override
  public StreamGraph generateStreamGraph(List<Transformation<?>> roots) {
    return generate(roots, () -> super.generateStreamGraph(roots));
  }

  private StreamGraph generate(List<Transformation<?>> roots, Supplier<StreamGraph> flink) {
    noticeParallelism();
    StreamGraph graph = flink.get();
    if (dropDefaultCheckpoints(graph)) {
      graph = flink.get();
    }
    // Flink calls setParallelism() while it expands a sink.
    watchParallelism();
    markBoundedness(graph, roots);
    markParallelism(graph);
    return graph;
  }

  /** Whether all sources of the latest job end by themselves. */
  public boolean lastGraphIsBounded() {
    return lastGraphIsBounded;
  }

  private void markBoundedness(StreamGraph graph, List<Transformation<?>> roots) {
    boolean unbounded =
        roots.stream()
            .flatMap(root -> root.getTransitivePredecessors().stream())
            // Input formats, such as that of VALUES, end although they are marked as unbounded.
            .filter(it ->
                !(it instanceof LegacySourceTransformation<?> legacy
                    && legacy.getOperatorFactory() instanceof InputFormatOperatorFactory))
            .anyMatch(it ->
                it instanceof WithBoundedness source
                    && source.getBoundedness() != Boundedness.BOUNDED);
    lastGraphIsBounded = !unbounded;
    graph.getJobConfiguration().set(BOUNDED, lastGraphIsBounded);
  }

  private void markParallelism(StreamGraph graph) {
    if (setsParallelism && given.get(PRECEDENCE).equals("program") && !passesOnParallelism()) {
      graph.getJobConfiguration().set(KEEPS_PARALLELISM, true);
    }
  }

  /** Beam always sets the parallelism that it was given. */
  private boolean passesOnParallelism() {
    int parallelism = getParallelism();
    return parallelism == given.get(CoreOptions.DEFAULT_PARALLELISM)
        && (isBeam || parallelismCalls.passOn(parallelism));
  }

  /** If this returns true, the graph must be generated again: its sinks expect checkpoints. */
  private boolean dropDefaultCheckpoints(StreamGraph graph) {
    if (!hasDefaultInterval(configuration)
        || graph.getStreamNodes().stream().noneMatch(this::preventsCheckpoints)) {
      return false;
    }
    getCheckpointConfig().disableCheckpointing();
    return true;
  }

  private boolean preventsCheckpoints(StreamNode node) {
    var factory = node.getOperatorFactory();
    return factory != null
        && (node.isOutputOnlyAfterEndOfStream()
            || node.getInEdges().size() > 1
                && InputSelectable.class.isAssignableFrom(
                    factory.getStreamOperatorClass(userCode)));
  }

  /** Weir's settings turn checkpoints off with the interval 0, which Flink refuses. */
  private static Configuration withoutZeroInterval(Configuration settings) {
    Configuration copy = new Configuration(settings);
    if (copy.getOptional(CHECKPOINTING_INTERVAL).filter(Duration::isZero).isPresent()) {
      copy.removeConfig(CHECKPOINTING_INTERVAL);
    }
    return copy;
  }
}
