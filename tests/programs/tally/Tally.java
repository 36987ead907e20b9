import com.amazonaws.services.kinesisanalytics.runtime.KinesisAnalyticsRuntime;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.connector.file.src.FileSource;
import org.apache.flink.connector.file.src.reader.TextLineInputFormat;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;

/**
 * Turns each line {@code STEP,KEY} into {@code STEP,KEY,COUNT,LABEL}, with the count of its key.
 *
 * <p>Usage: {@code Tally INPUT_DIRECTORY OUTPUT_DIRECTORY}. Stored applications are updated to this
 * program, so its state and UIDs must not change.
 */
public final class Tally {
  public static void main(String[] arguments) throws Exception {
    var source =
        FileSource.forRecordStreamFormat(new TextLineInputFormat(), new Path(arguments[0]))
            .monitorContinuously(Duration.ofMillis(100))
            .build();
    var sink =
        FileSink.forRowFormat(new Path(arguments[1]), new SimpleStringEncoder<String>())
            .withRollingPolicy(OnCheckpointRollingPolicy.build())
            .build();
    var environment = StreamExecutionEnvironment.getExecutionEnvironment();
    environment
        .fromSource(source, WatermarkStrategy.noWatermarks(), "input")
        .uid("input")
        .keyBy(line -> line.split(",")[1], Types.STRING)
        .map(new Count())
        .uid("count")
        .sinkTo(sink)
        .uid("output");
    environment.execute();
  }

  static final class Count extends RichMapFunction<String, String> {
    private static final long serialVersionUID = 1L;

    private transient ValueState<Long> count;
    private transient String label;

    @Override
    public void open(OpenContext context) throws Exception {
      count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Types.LONG));
      // Read on the worker, so that it comes from the stored properties.
      label = KinesisAnalyticsRuntime.getApplicationProperties().get("job").getProperty("label");
    }

    @Override
    public String map(String line) throws Exception {
      count.update(count.value() == null ? 1 : count.value() + 1);
      return line + "," + count.value() + "," + label;
    }
  }
}
