import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.UnaryOperator;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.flink.util.ExceptionUtils;

/**
 * Jobs in which one branch ends while another keeps running. The argument is an empty directory.
 */
public final class FinishedBranches {
  private static final Queue<String> CALLS = new ConcurrentLinkedQueue<>();
  private static final AtomicInteger CHECKPOINTS = new AtomicInteger();
  private static final AtomicBoolean FAIL = new AtomicBoolean();

  private FinishedBranches() {}

  public static void main(String[] arguments) throws Exception {
    String directory = Path.of(arguments[0]).toUri().toString();
    JobClient job = start(50, null, UnaryOperator.identity());
    await(() -> CALLS.size() >= 6);
    System.out.println("ended: " + takeCalls());
    failOnce();
    System.out.println("restarted: " + takeCalls());
    String savepoint = job.stopWithSavepoint(false, directory, SavepointFormatType.DEFAULT).get();

    job = start(50, savepoint, UnaryOperator.identity());
    awaitCheckpoints();
    job.cancel().get();
    System.out.println("restored: " + takeCalls());
    System.out.println("chained: " + refusal(savepoint, rows -> rows.map(row -> row).uid("new")));
    System.out.println("fed: " + refusal(savepoint, FinishedBranches::withRunningInput));

    job = start(0, null, UnaryOperator.identity());
    await(() -> CALLS.size() >= 6);
    job.cancel().get();
    System.out.println("without checkpoints: " + takeCalls());
    System.out.println("partly ended: " + partlyEnded());
    System.out.println("text file: " + textAfterRestart(Path.of(arguments[0], "text")));
  }

  /** The branch that ends has two vertices, of which the second is keyed. */
  private static JobClient start(
      long interval, String savepoint, UnaryOperator<DataStream<Long>> edit) throws Exception {
    StreamExecutionEnvironment env = withRunningBranch(interval, savepoint);
    DataStream<Long> rows = CountingSource.addTo(env);
    rows.getTransformation().setUid("source");
    edit.apply(rows.map(new Calls("first")).uid("first"))
        .keyBy(row -> row % 2)
        .reduce(Long::sum)
        .uid("sum")
        .map(new Calls("second"))
        .uid("second")
        .sinkTo(new DiscardingSink<>())
        .uid("sink");
    return env.executeAsync();
  }

  private static DataStream<Long> withRunningInput(DataStream<Long> rows) {
    return rows.union(endless(rows.getExecutionEnvironment(), "new"));
  }

  private static String refusal(String savepoint, UnaryOperator<DataStream<Long>> edit) {
    try {
      JobClient job = start(50, savepoint, edit);
      return job.getJobExecutionResult().get().toString();
    } catch (Exception refused) {
      String text = ExceptionUtils.stringifyException(refused);
      return text.contains("had finished") ? "refused" : text;
    }
  }

  private static List<Long> partlyEnded() throws Exception {
    StreamExecutionEnvironment env = withRunningBranch(50, null);
    QueueSource.addTo(env).sinkTo(new DiscardingSink<>()).setParallelism(2);
    QueueSource.LAST.set(2);
    JobClient job = env.executeAsync();
    await(() -> QueueSource.EMITTED.size() >= 2);
    QueueSource.LAST.set(4);
    failOnce();
    job.cancel().get();
    return List.copyOf(QueueSource.EMITTED);
  }

  private static List<String> textAfterRestart(Path file) throws Exception {
    StreamExecutionEnvironment env = withRunningBranch(50, null);
    TextFile.write(env.fromData("a", "b", "c"), file.toString());
    JobClient job = env.executeAsync();
    await(() -> file.toFile().length() > 0);
    failOnce();
    job.cancel().get();
    return Files.readAllLines(file);
  }

  private static StreamExecutionEnvironment withRunningBranch(long interval, String savepoint) {
    Configuration settings = new Configuration();
    settings.setString("execution.checkpointing.interval", interval + " ms");
    settings.setString("restart-strategy.type", "fixed-delay");
    settings.setString("restart-strategy.fixed-delay.delay", "10 ms");
    if (savepoint != null) {
      settings.setString("execution.state-recovery.path", savepoint);
    }
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment(settings);
    endless(env.setParallelism(1), "endless").map(new Saboteur()).sinkTo(new DiscardingSink<>());
    return env;
  }

  private static DataStream<Long> endless(StreamExecutionEnvironment env, String name) {
    var rate = RateLimiterStrategy.perSecond(50);
    var source = new DataGeneratorSource<>(row -> row, Long.MAX_VALUE, rate, Types.LONG);
    return env.fromSource(source, WatermarkStrategy.noWatermarks(), name).uid(name);
  }

  private static void failOnce() throws InterruptedException {
    awaitCheckpoints();
    FAIL.set(true);
    await(() -> !FAIL.get());
    awaitCheckpoints();
  }

  private static void awaitCheckpoints() throws InterruptedException {
    int wanted = CHECKPOINTS.get() + 4;
    await(() -> CHECKPOINTS.get() >= wanted);
  }

  private static void await(BooleanSupplier condition) throws InterruptedException {
    for (int tries = 0; !condition.getAsBoolean(); tries++) {
      if (tries == 6000) {
        throw new IllegalStateException("Timed out after " + CALLS);
      }
      Thread.sleep(10);
    }
  }

  private static List<String> takeCalls() {
    List<String> calls = CALLS.stream().sorted().toList();
    CALLS.clear();
    return calls;
  }

  private static final class Calls extends RichMapFunction<Long, Long> {
    private static final long serialVersionUID = 1L;
    private final String name;
    private long rows;

    Calls(String name) {
      this.name = name;
    }

    @Override
    public void open(OpenContext context) {
      CALLS.add(name + " open");
    }

    @Override
    public Long map(Long row) {
      rows++;
      return row;
    }

    @Override
    public void close() {
      CALLS.addAll(List.of(name + " close", name + " flushed " + rows));
    }
  }

  private static final class Saboteur extends RichMapFunction<Long, Long>
      implements CheckpointListener {
    private static final long serialVersionUID = 1L;

    @Override
    public Long map(Long row) {
      return row;
    }

    @Override
    public void notifyCheckpointComplete(long checkpoint) {
      if (FAIL.getAndSet(false)) {
        throw new IllegalStateException("planned failure");
      }
      CHECKPOINTS.incrementAndGet();
    }
  }
}
