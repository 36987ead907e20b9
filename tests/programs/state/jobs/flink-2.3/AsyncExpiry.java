import java.time.Duration;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.api.common.state.v2.ValueState;
import org.apache.flink.api.common.state.v2.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;

/** Prints the numbers that find no value in State V2. They are further apart than its lifetime. */
public class AsyncExpiry {
  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.fromData(1, 2, 3).keyBy(n -> 0, Types.INT).enableAsyncState().process(new First()).print();
    env.execute();
  }

  static class First extends KeyedProcessFunction<Integer, Integer, String> {
    private static final long serialVersionUID = 1;
    private transient ValueState<Integer> seen;

    @Override
    public void open(OpenContext context) {
      var descriptor = new ValueStateDescriptor<>("seen", Types.INT);
      descriptor.enableTimeToLive(StateTtlConfig.newBuilder(Duration.ofMillis(10)).build());
      seen = getRuntimeContext().getState(descriptor);
    }

    @Override
    public void processElement(Integer number, Context context, Collector<String> out)
        throws InterruptedException {
      Thread.sleep(50);
      if (seen.value() == null) {
        out.collect("first," + number);
        seen.update(number);
      }
    }
  }
}
