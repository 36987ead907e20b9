import com.amazonaws.services.kinesisanalytics.runtime.KinesisAnalyticsRuntime;
import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.nio.file.StandardOpenOption;
import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;
import org.apache.flink.util.Collector;

/**
 * Counts the numbers from 0 by key, and writes {@code NUMBER,COUNT,TAG} for each of them.
 *
 * <p>The only argument is a directory. {@code exact/} in it gets each row exactly once, {@code
 * repeated} gets each row whenever it is processed, and {@code runs} gets the tag of each call of
 * main(). The property group {@code job} selects variants, and may name the directory instead. The
 * file {@code outside} in the directory overrides it.
 */
public final class Counts {
  private static final long KEYS = 50;

  public static void main(String[] arguments) throws Exception {
    Properties job = KinesisAnalyticsRuntime.getApplicationProperties().get("job");
    String directory = arguments.length > 0 ? arguments[0] : job.getProperty("directory");
    if (Files.exists(Paths.get(directory, "outside"))) {
      job.load(new StringReader(Files.readString(Paths.get(directory, "outside"))));
    }
    String tag = job.getProperty("tag");
    append(directory + "/runs", tag);
    System.out.println("Planning " + tag);
    if (job.getProperty("fault", "").equals("main")) {
      throw new IllegalArgumentException("Injected failure in main");
    }

    var environment = StreamExecutionEnvironment.getExecutionEnvironment();
    if (job.containsKey("max-parallelism")) {
      environment.setMaxParallelism(Integer.parseInt(job.getProperty("max-parallelism")));
    }
    if (job.containsKey("parallelism")) {
      environment.setParallelism(Integer.parseInt(job.getProperty("parallelism")));
    }
    var rate = RateLimiterStrategy.perSecond(Double.parseDouble(job.getProperty("rate", "200")));
    var source = new DataGeneratorSource<>(number -> number, Long.MAX_VALUE, rate, Types.LONG);
    DataStream<String> rows =
        environment
            .fromSource(source, WatermarkStrategy.noWatermarks(), "numbers")
            .uid("numbers")
            .setParallelism(1)
            .keyBy(number -> number % KEYS, Types.LONG)
            .process(new Count(job, directory))
            .name("count")
            .uid(job.getProperty("uid", "count"));
    if (job.containsKey("uid-hash")) {
      rows.getTransformation().setUidHash(job.getProperty("uid-hash"));
    }
    if (tag.equals("v1")) {
      // Later versions lack this operator, which has no state.
      rows = rows.map(String::trim).name("trim");
    }
    rows.sinkTo(
            FileSink.forRowFormat(new Path(directory, "exact"), new SimpleStringEncoder<String>())
                .withRollingPolicy(OnCheckpointRollingPolicy.build())
                .build())
        .uid("files");
    environment.execute();
  }

  private static void append(String file, String line) throws Exception {
    Files.writeString(
        Paths.get(file), line + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
  }

  static final class Count extends KeyedProcessFunction<Long, Long, String> {
    private static final long serialVersionUID = 1L;

    private final Properties job;
    private final String directory;
    private transient ValueState<Long> count;

    Count(Properties job, String directory) {
      this.job = job;
      this.directory = directory;
    }

    @Override
    public void open(OpenContext context) {
      if (job.getProperty("fault", "").equals("serializer")) {
        getRuntimeContext().getState(new ValueStateDescriptor<>("count", Types.STRING));
      }
      count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Types.LONG));
    }

    @Override
    public void processElement(Long number, Context context, Collector<String> out)
        throws Exception {
      if (job.getProperty("fault", "").equals("row")) {
        throw new IllegalStateException("Injected failure in a row");
      }
      if (job.containsKey("slow")) {
        Thread.sleep(1);
      }
      count.update(count.value() == null ? 1 : count.value() + 1);
      String row = number + "," + count.value() + "," + job.getProperty("tag");
      append(directory + "/repeated", row);
      out.collect(row);
    }
  }
}
