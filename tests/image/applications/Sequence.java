import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;

/** Counts in keyed state. */
public class Sequence {
  public static void main(String[] arguments) throws Exception {
    var environment = StreamExecutionEnvironment.getExecutionEnvironment();
    var ones =
        new DataGeneratorSource<>(index -> 1L, 20000, RateLimiterStrategy.perSecond(5), Types.LONG);
    environment
        .fromSource(ones, WatermarkStrategy.noWatermarks(), "ones")
        .keyBy(one -> one)
        .reduce(Long::sum)
        .sinkTo(
            FileSink.forRowFormat(new Path("s3://out/jar"), new SimpleStringEncoder<Long>())
                .withRollingPolicy(OnCheckpointRollingPolicy.build())
                .build());
    environment.execute();
  }
}
