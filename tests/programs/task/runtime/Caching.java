import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.flink.api.common.RuntimeExecutionMode;
import org.apache.flink.streaming.api.datastream.CachedDataStream;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.ExceptionUtils;

/** Reads a cached stream before and after a change of its input. */
final class Caching {
  private static final AtomicLong OFFSET = new AtomicLong();

  private Caching() {}

  static List<String> results() throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.setRuntimeMode(RuntimeExecutionMode.BATCH).setParallelism(2);
    CachedDataStream<Long> cached =
        env.fromSequence(1, 3).shuffle().map(number -> number + OFFSET.get()).cache();
    List<String> results = new ArrayList<>(List.of(read(cached), read(cached)));
    OFFSET.set(1);
    results.add(read(cached));
    cached.invalidate();
    results.add(read(cached));
    return results;
  }

  private static String read(DataStream<Long> rows) {
    try {
      return rows.executeAndCollect(10).stream().sorted().toList().toString();
    } catch (Exception refused) {
      String text = ExceptionUtils.stringifyException(refused);
      return text.contains("A cached stream has other records") ? "refused" : text;
    }
  }
}
