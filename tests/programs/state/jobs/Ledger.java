import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.BroadcastState;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.MapState;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.co.KeyedBroadcastProcessFunction;
import org.apache.flink.streaming.api.windowing.assigners.EventTimeSessionWindows;
import org.apache.flink.util.Collector;

/**
 * Keeps the numbers below 20,000 in each kind of state, and prints it all at the end of the input.
 *
 * <p>With the arguments {@code stop DIRECTORY FORMAT}, it runs slowly and stops with a savepoint.
 * With {@code slow DIRECTORY}, it only runs slowly. With {@code without-sessions}, it lacks an
 * operator.
 */
public class Ledger {
  private static final MapStateDescriptor<String, Integer> RULES =
      new MapStateDescriptor<>("rules", Types.STRING, Types.INT);

  public static void main(String[] args) throws Exception {
    String mode = args.length > 0 ? args[0] : "";
    String marker = mode.equals("stop") || mode.equals("slow") ? args[1] + "/started" : null;
    double rate = marker == null ? 1e6 : 200;
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.enableCheckpointing(500);
    DataStream<Long> numbers =
        env.fromSource(
                new DataGeneratorSource<>(
                    n -> n, 20_000, RateLimiterStrategy.perSecond(rate), Types.LONG),
                WatermarkStrategy.<Long>noWatermarks().withTimestampAssigner((n, time) -> n),
                "numbers")
            .uid("numbers")
            .map(new Count())
            .uid("count");
    numbers
        .keyBy(n -> "k" + n % 50, Types.STRING)
        .connect(env.fromData("rule").uid("rules").broadcast(RULES))
        .process(new Accounts(marker))
        .name("accounts")
        .uid("accounts")
        .print()
        .uid("print-accounts");
    if (!mode.equals("without-sessions")) {
      numbers
          .filter(n -> n % 1000 < 900)
          .keyBy(n -> n % 3, Types.LONG)
          .window(EventTimeSessionWindows.withGap(Duration.ofMillis(50)))
          .reduce(Long::sum)
          .uid("sessions")
          .map(sum -> "session," + sum)
          .print();
    }
    if (!mode.equals("stop")) {
      env.execute();
      return;
    }
    JobClient job = env.executeAsync();
    while (!Files.exists(Path.of(marker))) {
      Thread.sleep(20);
    }
    // Flink rejects a savepoint while any task is still starting or finishing.
    CompletableFuture<?> result = job.getJobExecutionResult();
    SavepointFormatType format = SavepointFormatType.valueOf(args[2]);
    while (!result.isDone()) {
      CompletableFuture<String> stop = job.stopWithSavepoint(false, "file://" + args[1], format);
      try {
        // The local cluster can shut down before it answers.
        CompletableFuture.anyOf(stop, result).get();
        break;
      } catch (ExecutionException rejected) {
        Thread.sleep(200);
      }
    }
    result.get();
  }

  /** Counts in operator state. */
  static class Count extends RichMapFunction<Long, Long> implements CheckpointedFunction {
    private static final long serialVersionUID = 1;
    private transient ListState<Long> state;
    private long count;

    @Override
    public void initializeState(FunctionInitializationContext context) throws Exception {
      state =
          context.getOperatorStateStore().getListState(new ListStateDescriptor<>("n", Types.LONG));
      state.get().forEach(part -> count += part);
      if (count > 0) {
        System.out.println("resumed," + count);
      }
    }

    @Override
    public void snapshotState(FunctionSnapshotContext context) throws Exception {
      state.update(List.of(count));
    }

    @Override
    public Long map(Long number) {
      count++;
      return number;
    }

    @Override
    public void close() {
      System.out.println("count," + count);
    }
  }

  static class Accounts extends KeyedBroadcastProcessFunction<String, Long, String, String> {
    private static final long serialVersionUID = 1;
    private final String marker;
    private transient ValueState<Long> sum;
    private transient ListState<Long> numbers;
    private transient MapState<Long, Integer> byRemainder;
    private long seen;

    Accounts(String marker) {
      this.marker = marker;
    }

    @Override
    public void open(OpenContext context) {
      ValueStateDescriptor<Long> expiring = new ValueStateDescriptor<>("sum", Types.LONG);
      expiring.enableTimeToLive(StateTtlConfig.newBuilder(Duration.ofDays(36_500)).build());
      sum = getRuntimeContext().getState(expiring);
      numbers = getRuntimeContext().getListState(new ListStateDescriptor<>("all", Types.LONG));
      byRemainder =
          getRuntimeContext().getMapState(new MapStateDescriptor<>("mod", Types.LONG, Types.INT));
    }

    @Override
    public void processBroadcastElement(String rule, Context context, Collector<String> out)
        throws Exception {
      BroadcastState<String, Integer> rules = context.getBroadcastState(RULES);
      rules.put(rule, rules.contains(rule) ? rules.get(rule) + 1 : 1);
    }

    @Override
    public void processElement(Long number, ReadOnlyContext context, Collector<String> out)
        throws Exception {
      sum.update(sum.value() == null ? number : sum.value() + number);
      numbers.add(number);
      byRemainder.put(
          number % 7, byRemainder.contains(number % 7) ? byRemainder.get(number % 7) + 1 : 1);
      if (number % 10_000 < 50) {
        context.timerService().registerEventTimeTimer(1_000_000);
      }
      if (marker != null && ++seen == 200) {
        Files.write(Path.of(marker), new byte[0]);
      }
    }

    @Override
    public void onTimer(long time, OnTimerContext context, Collector<String> out) throws Exception {
      long listed = 0;
      for (long number : numbers.get()) {
        listed += number;
      }
      long weighted = 0;
      for (Map.Entry<Long, Integer> entry : byRemainder.entries()) {
        weighted += entry.getKey() * entry.getValue();
      }
      int rules = context.getBroadcastState(RULES).get("rule");
      out.collect(
          "account,%s,%d,%d,%d,%d"
              .formatted(context.getCurrentKey(), sum.value(), listed, weighted, rules));
    }
  }
}
