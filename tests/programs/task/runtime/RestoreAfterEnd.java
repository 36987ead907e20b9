import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.flink.api.common.RuntimeExecutionMode;
import org.apache.flink.api.common.io.InitializeOnMaster;
import org.apache.flink.api.common.io.OutputFormat;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.BoundedOneInput;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/** Jobs that fail once, after some of their branches have reached the end. */
final class RestoreAfterEnd {
  private static final AtomicInteger ENDED = new AtomicInteger();
  private static final AtomicBoolean FAILED = new AtomicBoolean();

  private RestoreAfterEnd() {}

  /** Fails on the completion of the first checkpoint that follows the end of two branches. */
  static String streaming(Path output) throws Exception {
    StreamExecutionEnvironment env = restartingOnce().enableCheckpointing(50);
    FileSink<String> files = files(output);
    CountingSource.addTo(env).transform("legacy", Types.STRING, new Total()).sinkTo(files);
    env.fromSequence(1, 1000).rebalance().transform("new", Types.STRING, new Total()).sinkTo(files);
    env.fromSequence(1, 1).transform("saboteur", Types.LONG, new Saboteur()).print();
    env.execute("restore after the end");

    return "failed=" + FAILED + " rows=" + rows(output);
  }

  /** Fails after the first branch has ended, and has had a moment in which it could commit. */
  static String batch(Path output) throws Exception {
    ENDED.set(0);
    FAILED.set(false);
    StreamExecutionEnvironment env = restartingOnce().setRuntimeMode(RuntimeExecutionMode.BATCH);
    env.fromSequence(1, 10).transform("total", Types.STRING, new Total()).sinkTo(files(output));
    env.fromSequence(1, 1)
        .filter(number -> {
          while (ENDED.get() == 0) {
            Thread.sleep(10);
          }
          if (FAILED.compareAndSet(false, true)) {
            Thread.sleep(500);
            throw new IllegalStateException("planned failure");
          }
          return false;
        })
        .print();
    env.execute("restart a batch job");
    return "failed=" + FAILED + " rows=" + rows(output);
  }

  /** Counts the initializations of an output format in a job that restarts from a checkpoint. */
  @SuppressWarnings("deprecation")
  static String initializations() throws Exception {
    ENDED.set(2);
    FAILED.set(false);
    StreamExecutionEnvironment env = restartingOnce().enableCheckpointing(50);
    env.fromSequence(1, 1)
        .transform("saboteur", Types.LONG, new Saboteur())
        .writeUsingOutputFormat(new Initialized());
    env.execute("initialize once");
    return "failed=" + FAILED + " calls=" + Initialized.CALLS;
  }

  private static final class Initialized implements OutputFormat<Long>, InitializeOnMaster {
    private static final long serialVersionUID = 1L;
    static final AtomicInteger CALLS = new AtomicInteger();

    @Override
    public void initializeGlobal(int parallelism) {
      CALLS.incrementAndGet();
    }

    @Override
    public void configure(Configuration parameters) {}

    @Override
    public void open(InitializationContext context) {}

    @Override
    public void writeRecord(Long record) {}

    @Override
    public void close() {}
  }

  private static StreamExecutionEnvironment restartingOnce() {
    Configuration settings = new Configuration();
    settings.setString("restart-strategy.type", "fixed-delay");
    settings.setString("restart-strategy.fixed-delay.attempts", "1");
    settings.setString("restart-strategy.fixed-delay.delay", "10 ms");
    return StreamExecutionEnvironment.getExecutionEnvironment(settings).setParallelism(1);
  }

  private static FileSink<String> files(Path output) {
    return FileSink.forRowFormat(
            new org.apache.flink.core.fs.Path(output.toUri()), new SimpleStringEncoder<String>())
        .withRollingPolicy(OnCheckpointRollingPolicy.build())
        .build();
  }

  private static List<String> rows(Path output) throws IOException {
    List<String> rows = new ArrayList<>();
    try (Stream<Path> paths = Files.walk(output)) {
      for (Path file : paths.filter(p -> p.getFileName().toString().startsWith("part-")).toList()) {
        rows.addAll(Files.readAllLines(file));
      }
    }
    Collections.sort(rows);
    return rows;
  }

  /** Has no state either, so it would emit 0 if it were ended again. */
  private static final class Total extends AbstractStreamOperator<String>
      implements OneInputStreamOperator<Long, String>, BoundedOneInput {
    private static final long serialVersionUID = 1L;
    private long total;

    @Override
    public void processElement(StreamRecord<Long> record) {
      total += record.getValue();
    }

    @Override
    public void endInput() {
      output.collect(new StreamRecord<>(Long.toString(total)));
      ENDED.incrementAndGet();
    }
  }

  /** Holds up the job's first checkpoint until the other branches have ended. */
  private static final class Saboteur extends AbstractStreamOperator<Long>
      implements OneInputStreamOperator<Long, Long> {
    private static final long serialVersionUID = 1L;

    @Override
    public void open() throws InterruptedException {
      while (ENDED.get() < 2) {
        Thread.sleep(10);
      }
    }

    @Override
    public void processElement(StreamRecord<Long> record) {}

    @Override
    public void notifyCheckpointComplete(long checkpoint) {
      if (FAILED.compareAndSet(false, true)) {
        throw new IllegalStateException("planned failure");
      }
    }
  }
}
