import java.util.List;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.state.BroadcastState;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.co.KeyedBroadcastProcessFunction;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.util.Collector;

/**
 * Has keyed, broadcast and union state and a bounded branch, and writes the same rows to Kafka and
 * to a file table. Its output does not depend on timing.
 *
 * <p>Arguments: {@code BROKERS INPUT_TOPIC OUTPUT_TOPIC DIRECTORY TAG}.
 */
public class LifeCycle {
  private static final MapStateDescriptor<String, Integer> RULES =
      new MapStateDescriptor<>("rules", Types.STRING, Types.INT);

  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.enableCheckpointing(500);
    DataStream<String> rules = env.fromData("rule").uid("rules");
    DataStream<String> rows =
        env.fromSource(KafkaTotals.source(args), WatermarkStrategy.noWatermarks(), "payments")
            .uid("payments")
            .keyBy(line -> line.split(",")[0], Types.STRING)
            .connect(rules.broadcast(RULES))
            .process(new Accounts(args[4]))
            .uid("accounts");
    rows.union(rules).sinkTo(KafkaTotals.sink(args)).uid("topic");
    StreamTableEnvironment tables = StreamTableEnvironment.create(env);
    // The sink is chained differently at parallelism 1, which would change its generated ID.
    tables.getConfig().set("table.exec.uid.generation", "ALWAYS");
    tables.executeSql(
        """
        CREATE TABLE files (line STRING) WITH (
          'connector' = 'filesystem', 'path' = '%s', 'format' = 'csv',
          'sink.rolling-policy.rollover-interval' = '200ms',
          'sink.rolling-policy.check-interval' = '200ms')\
        """
            .formatted(args[3]));
    tables
        .createStatementSet()
        .addInsert("files", tables.fromDataStream(rows))
        .attachAsDataStream();
    env.execute("life-cycle");
  }

  /** Emits a row for each payment, and its state at the end of event time. */
  static class Accounts extends KeyedBroadcastProcessFunction<String, String, String, String>
      implements CheckpointedFunction {
    private static final long serialVersionUID = 1;

    private final String tag;
    private transient ValueState<Long> total;
    private transient ListState<Long> counts;
    private long count;

    Accounts(String tag) {
      this.tag = tag;
    }

    @Override
    public void initializeState(FunctionInitializationContext context) throws Exception {
      total =
          context.getKeyedStateStore().getState(new ValueStateDescriptor<>("total", Types.LONG));
      counts =
          context
              .getOperatorStateStore()
              .getUnionListState(new ListStateDescriptor<>("counts", Types.LONG));
      if (getRuntimeContext().getTaskInfo().getIndexOfThisSubtask() == 0) {
        counts.get().forEach(part -> count += part);
      }
    }

    @Override
    public void snapshotState(FunctionSnapshotContext context) throws Exception {
      counts.update(List.of(count));
    }

    @Override
    public void processBroadcastElement(String rule, Context context, Collector<String> out)
        throws Exception {
      BroadcastState<String, Integer> rules = context.getBroadcastState(RULES);
      rules.put(rule, rules.contains(rule) ? rules.get(rule) + 1 : 1);
    }

    @Override
    public void processElement(String line, ReadOnlyContext context, Collector<String> out)
        throws Exception {
      long amount = Long.parseLong(line.split(",")[1]);
      total.update(total.value() == null ? amount : total.value() + amount);
      count++;
      context.timerService().registerEventTimeTimer(0);
      out.collect("row_%d_%d_%s".formatted(amount, total.value(), tag));
    }

    @Override
    public void onTimer(long time, OnTimerContext context, Collector<String> out) throws Exception {
      int rules = context.getBroadcastState(RULES).get("rule");
      out.collect("end_%s_%d_%d".formatted(context.getCurrentKey(), total.value(), rules));
      if (count > 0) {
        out.collect("count_" + count);
        count = 0;
      }
    }
  }
}
