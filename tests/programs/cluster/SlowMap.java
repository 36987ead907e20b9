import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

/** Shuffles an endless backlog to an operator that takes 50 records per second. */
public class SlowMap {
  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.enableCheckpointing(500);
    env.fromSequence(0, Long.MAX_VALUE - 1)
        .keyBy(number -> number % 10, Types.LONG)
        .map(
            number -> {
              Thread.sleep(20);
              return number;
            },
            Types.LONG)
        .sinkTo(new DiscardingSink<>());
    env.execute("slow map");
  }
}
