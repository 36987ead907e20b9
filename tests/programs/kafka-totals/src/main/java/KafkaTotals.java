import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;

/**
 * Reads {@code ACCOUNT,AMOUNT} and writes the running {@code ACCOUNT,COUNT,TOTAL}, exactly once.
 *
 * <p>Arguments: {@code BROKERS INPUT_TOPIC OUTPUT_TOPIC [SUFFIX]}. The suffix is appended to each
 * output record, which tells the versions of an upgrade apart.
 */
public class KafkaTotals {
  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.enableCheckpointing(1000);
    env.fromSource(source(args), WatermarkStrategy.noWatermarks(), "payments")
        .uid("payments")
        .keyBy(line -> line.split(",")[0], Types.STRING)
        .process(new Totals(args.length > 3 ? args[3] : ""))
        .name("totals")
        .uid("totals")
        .sinkTo(sink(args))
        .uid("output");
    env.execute("kafka-totals");
  }

  static KafkaSource<String> source(String[] args) {
    return KafkaSource.<String>builder()
        .setBootstrapServers(args[0])
        .setTopics(args[1])
        .setGroupId(args[2])
        .setStartingOffsets(OffsetsInitializer.earliest())
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
  }

  static KafkaSink<String> sink(String[] args) {
    return KafkaSink.<String>builder()
        .setBootstrapServers(args[0])
        .setRecordSerializer(
            KafkaRecordSerializationSchema.builder()
                .setTopic(args[2])
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix(args[2])
        .setProperty("transaction.timeout.ms", "900000")
        .build();
  }

  static class Totals extends KeyedProcessFunction<String, String, String> {
    private static final long serialVersionUID = 1;

    private final String suffix;
    private transient ValueState<Long> count;
    private transient ValueState<Long> total;

    Totals(String suffix) {
      this.suffix = suffix;
    }

    @Override
    public void open(OpenContext context) {
      count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Types.LONG));
      total = getRuntimeContext().getState(new ValueStateDescriptor<>("total", Types.LONG));
    }

    @Override
    public void processElement(String line, Context context, Collector<String> out)
        throws Exception {
      long newCount = add(count, 1);
      long newTotal = add(total, Long.parseLong(line.split(",")[1]));
      out.collect(context.getCurrentKey() + "," + newCount + "," + newTotal + suffix);
    }

    private static long add(ValueState<Long> state, long amount) throws Exception {
      long sum = (state.value() == null ? 0 : state.value()) + amount;
      state.update(sum);
      return sum;
    }
  }
}
