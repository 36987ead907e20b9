import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.state.v2.ListState;
import org.apache.flink.api.common.state.v2.ListStateDescriptor;
import org.apache.flink.api.common.state.v2.ValueState;
import org.apache.flink.api.common.state.v2.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;

/** Sums the numbers up to 1,000 by their last digit, with the State V2 API. */
public class AsyncTotals {
  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.fromSequence(1, 1000)
        .keyBy(n -> n % 10, Types.LONG)
        .enableAsyncState()
        .process(new Totals())
        .print();
    env.execute();
  }

  static class Totals extends KeyedProcessFunction<Long, Long, String> {
    private static final long serialVersionUID = 1;
    private transient ValueState<Long> total;
    private transient ListState<Long> numbers;

    @Override
    public void open(OpenContext context) {
      total = getRuntimeContext().getState(new ValueStateDescriptor<>("total", Types.LONG));
      numbers = getRuntimeContext().getListState(new ListStateDescriptor<>("all", Types.LONG));
    }

    @Override
    public void processElement(Long number, Context context, Collector<String> out) {
      total.asyncValue().thenCompose(sum -> total.asyncUpdate(sum == null ? number : sum + number));
      numbers.asyncAdd(number);
      context.timerService().registerEventTimeTimer(1);
    }

    @Override
    public void onTimer(long time, OnTimerContext context, Collector<String> out) {
      long key = context.getCurrentKey();
      int[] count = {0};
      numbers
          .asyncGet()
          .thenCompose(all ->
              all.onNext(number -> {
                count[0]++;
              }))
          .thenCompose(done -> total.asyncValue())
          .thenAccept(sum -> out.collect("total," + key + "," + count[0] + "," + sum));
    }
  }
}
