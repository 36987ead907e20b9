package weir.host.sql;

import static org.apache.flink.configuration.CheckpointingOptions.CHECKPOINTING_INTERVAL;
import static org.apache.flink.configuration.ExecutionOptions.RUNTIME_MODE;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Supplier;
import org.apache.flink.api.common.RuntimeExecutionMode;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.PipelineOptions;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.api.config.TableConfigOptions;
import org.apache.flink.table.api.internal.TableEnvironmentInternal;
import org.apache.flink.table.api.internal.TableResultInternal;
import org.apache.flink.table.operations.ModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.QueryOperation;
import weir.host.client.WeirEnvironment;
import weir.host.client.WeirException;

/** The table environment of a script, and its settings. */
final class Tables {
  private final WeirEnvironment streams;
  private final TableEnvironmentInternal environment;

  /** The live configuration of the stream environment. */
  private final Configuration root;

  private final Configuration initial;
  private final RuntimeExecutionMode modeFromOutside;

  /** A table environment has one runtime mode, so the script's first choice applies at once. */
  Tables(List<Statement> statements) {
    streams = (WeirEnvironment) StreamExecutionEnvironment.getExecutionEnvironment();
    root = (Configuration) streams.getConfiguration();
    // Weir has already put these jars on the class path.
    root.removeConfig(PipelineOptions.JARS);
    root.removeConfig(PipelineOptions.CLASSPATHS);
    modeFromOutside = root.get(RUNTIME_MODE);
    statements.stream()
        .filter(it -> RUNTIME_MODE.key().equals(it.key()))
        .findFirst()
        .ifPresent(it -> Errors.locate(it, () -> root.set(RUNTIME_MODE, mode(it.value()))));
    environment = (TableEnvironmentInternal) StreamTableEnvironment.create(streams);
    initial = new Configuration(root);
  }

  Operation parse(Statement statement) {
    List<Operation> operations = environment.getParser().parse(statement.inPlace());
    if (operations.size() != 1) {
      throw new WeirException("expected one statement");
    }
    return operations.get(0);
  }

  void set(String key, String value, boolean hasRunJob) {
    if (!key.equals(RUNTIME_MODE.key())) {
      own().setString(key, value);
    } else if (mode(value) != root.get(RUNTIME_MODE) || hasRunJob && !modeIsFromOutside()) {
      throw modeChange();
    }
  }

  /** Resets all settings if the key is null. */
  void reset(String key) {
    if ((key == null || key.equals(RUNTIME_MODE.key())) && !modeIsFromOutside()) {
      throw modeChange();
    }
    (key == null ? own().keySet() : List.of(key)).forEach(own()::removeKey);
  }

  Map<String, String> settings() {
    return new TreeMap<>(own().toMap());
  }

  /** Whether the script has asked not to wait for its INSERT statements. */
  boolean isDetached() {
    return !environment.getConfig().getOptional(TableConfigOptions.TABLE_DML_SYNC).orElse(true);
  }

  boolean lastJobIsBounded() {
    return streams.lastGraphIsBounded();
  }

  TableResultInternal insert(List<ModifyOperation> operations) {
    return isolated(() -> environment.executeInternal(operations));
  }

  /** With checkpoints, Flink holds back a query's rows until the next one has completed. */
  TableResultInternal query(QueryOperation operation) {
    if (WeirEnvironment.hasDefaultInterval(root)) {
      root.removeConfig(CHECKPOINTING_INTERVAL);
    }
    return execute(operation);
  }

  TableResultInternal execute(Operation operation) {
    return isolated(() -> environment.executeInternal(operation));
  }

  /**
   * Planning copies the script's settings into the stream environment, which would defeat RESET.
   */
  private TableResultInternal isolated(Supplier<TableResultInternal> work) {
    // Weir's settings turn checkpoints off with the interval 0, which Flink refuses.
    boolean off = own().getOptional(CHECKPOINTING_INTERVAL).filter(Duration::isZero).isPresent();
    if (off) {
      own().removeConfig(CHECKPOINTING_INTERVAL);
      root.removeConfig(CHECKPOINTING_INTERVAL);
    }
    try {
      return work.get();
    } finally {
      root.keySet().forEach(root::removeKey);
      root.addAll(initial);
      if (off) {
        own().set(CHECKPOINTING_INTERVAL, Duration.ZERO);
      }
    }
  }

  private Configuration own() {
    return environment.getConfig().getConfiguration();
  }

  private boolean modeIsFromOutside() {
    return modeFromOutside == root.get(RUNTIME_MODE);
  }

  private static RuntimeExecutionMode mode(String value) {
    return Configuration.fromMap(Map.of(RUNTIME_MODE.key(), value)).get(RUNTIME_MODE);
  }

  private static WeirException modeChange() {
    return new WeirException(
        "changing 'execution.runtime-mode' is not supported in a script that runs on Flink's"
            + " planner; set it once, before the first job");
  }
}
