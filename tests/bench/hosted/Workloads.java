import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.MapState;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple3;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.datastream.KeyedStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.flink.streaming.api.windowing.assigners.SlidingEventTimeWindows;

/**
 * The jobs of the benchmark. Arguments: {@code stateless|tuples|value|map|window KEYS WARM_UP_ROWS
 * ROWS}.
 *
 * <p>The job appends the CPU time of its process after the warm-up and after the final checkpoint,
 * and a checksum of its output, to the file in the system property {@code measurements}.
 */
public class Workloads {
  public static class Sale {
    public long key;
    public long time;
    public long amount;
  }

  public static void main(String[] args) throws Exception {
    long keys = Long.parseLong(args[1]);
    long warmUp = Long.parseLong(args[2]);
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.setParallelism(1);
    env.enableCheckpointing(10_000);
    env.getConfig().enableObjectReuse();
    DataStream<Sale> source =
        env.fromSequence(0, warmUp + Long.parseLong(args[3]) - 1)
            .map(number -> sale(number, keys, warmUp))
            .assignTimestampsAndWatermarks(
                WatermarkStrategy.<Sale>forMonotonousTimestamps()
                    .withTimestampAssigner((sale, previous) -> sale.time));
    KeyedStream<Sale, Long> sales = source.keyBy(sale -> sale.key, Types.LONG);
    DataStream<Sale> results =
        switch (args[0]) {
          case "stateless" -> sales.filter(sale -> sale.amount > 10);
          case "tuples" -> filterAsTuples(source);
          case "value" -> sales.map(new RunningTotal());
          case "map" -> sales.map(new TotalsByCategory());
          case "window" ->
              sales
                  .window(SlidingEventTimeWindows.of(Duration.ofSeconds(10), Duration.ofSeconds(5)))
                  .reduce(Workloads::add);
          default -> throw new IllegalArgumentException("Unknown job: " + args[0]);
        };
    results.map(new Checksum()).sinkTo(new DiscardingSink<>());
    env.execute(args[0]);
  }

  /** Both engines use the same serializer for tuples, so this compares their exchanges. */
  private static DataStream<Sale> filterAsTuples(DataStream<Sale> sales) {
    return sales
        .map(
            sale -> Tuple3.of(sale.key, sale.time, sale.amount),
            Types.<Tuple3<Long, Long, Long>>TUPLE(Types.LONG, Types.LONG, Types.LONG))
        .keyBy(tuple -> tuple.f0, Types.LONG)
        .filter(tuple -> tuple.f2 > 10)
        .map(Workloads::fromTuple);
  }

  private static Sale fromTuple(Tuple3<Long, Long, Long> tuple) {
    Sale sale = new Sale();
    sale.key = tuple.f0;
    sale.time = tuple.f1;
    sale.amount = tuple.f2;
    return sale;
  }

  private static Sale sale(long number, long keys, long warmUp) {
    if (number == warmUp) {
      report("start_cpu_ms", cpuMillis());
    }
    Sale sale = new Sale();
    sale.key = Long.remainderUnsigned(mix(number), keys);
    sale.time = number / 100;
    sale.amount = number % 97;
    return sale;
  }

  private static Sale add(Sale total, Sale next) {
    total.amount += next.amount;
    return total;
  }

  private static long mix(long value) {
    long mixed = value * 0x9e3779b97f4a7c15L;
    mixed = (mixed ^ mixed >>> 32) * 0x9e3779b97f4a7c15L;
    return mixed ^ mixed >>> 32;
  }

  private static long cpuMillis() {
    return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toMillis();
  }

  private static void report(String name, long value) {
    try {
      Path file = Path.of(System.getProperty("measurements"));
      Files.writeString(file, name + " " + value + "\n", StandardOpenOption.APPEND);
    } catch (IOException cause) {
      throw new UncheckedIOException(cause);
    }
  }

  static class RunningTotal extends RichMapFunction<Sale, Sale> {
    private static final long serialVersionUID = 1;
    private transient ValueState<Sale> total;

    @Override
    public void open(OpenContext context) {
      total = getRuntimeContext().getState(new ValueStateDescriptor<>("total", Sale.class));
    }

    @Override
    public Sale map(Sale sale) throws Exception {
      Sale before = total.value();
      Sale after = before == null ? sale : add(sale, before);
      total.update(after);
      return after;
    }
  }

  static class TotalsByCategory extends RichMapFunction<Sale, Sale> {
    private static final long serialVersionUID = 1;
    private transient MapState<Long, Sale> totals;

    @Override
    public void open(OpenContext context) {
      totals =
          getRuntimeContext()
              .getMapState(new MapStateDescriptor<>("totals", Long.class, Sale.class));
    }

    @Override
    public Sale map(Sale sale) throws Exception {
      long category = sale.amount % 4;
      Sale before = totals.get(category);
      Sale after = before == null ? sale : add(sale, before);
      totals.put(category, after);
      return after;
    }
  }

  /** The checksum does not depend on the order of the rows. */
  static class Checksum extends RichMapFunction<Sale, Sale> {
    private static final long serialVersionUID = 1;
    private long rows;
    private long checksum;

    @Override
    public Sale map(Sale sale) {
      rows++;
      checksum += mix(mix(mix(sale.key) + sale.time) + sale.amount);
      return sale;
    }

    @Override
    public void close() {
      report("end_cpu_ms", cpuMillis());
      report("output_rows", rows);
      report("checksum", checksum);
    }
  }
}
