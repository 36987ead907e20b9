import java.util.concurrent.CountDownLatch;
import org.apache.flink.api.common.RuntimeExecutionMode;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.BoundedMultiInput;
import org.apache.flink.streaming.api.operators.InputSelectable;
import org.apache.flink.streaming.api.operators.InputSelection;
import org.apache.flink.streaming.api.operators.TwoInputStreamOperator;
import org.apache.flink.streaming.api.transformations.PartitionTransformation;
import org.apache.flink.streaming.api.transformations.StreamExchangeMode;
import org.apache.flink.streaming.runtime.partitioner.RebalancePartitioner;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/** Jobs that depend on how records travel between subtasks. */
final class Edges {
  private static final CountDownLatch RECEIVED = new CountDownLatch(1);

  private Edges() {}

  /** One source feeds both inputs, so this would deadlock if the second were not spilled. */
  static String selectInputs() throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    DataStream<Long> numbers = env.setParallelism(2).fromSequence(1, 500_000);
    DataStream<String> result =
        numbers
            .connect(numbers)
            .transform("select", Types.STRING, new FirstThenSecond())
            .setParallelism(1);
    return result.executeAndCollect(1).toString();
  }

  /** The sender's thread is blocked until its record has arrived. */
  static String flushWhileBlocked() throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    return env.setParallelism(1)
        .fromSequence(7, 7)
        .flatMap(
            (Long number, org.apache.flink.util.Collector<Long> out) -> {
              out.collect(number);
              RECEIVED.await();
            },
            Types.LONG)
        .rebalance()
        .map(number -> {
          RECEIVED.countDown();
          return number;
        })
        .executeAndCollect(2)
        .toString();
  }

  static String batch() throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.setParallelism(2).setRuntimeMode(RuntimeExecutionMode.BATCH);
    // Flink gives the two readers of this blocking exchange one output.
    DataStream<Long> numbers = env.fromSequence(1, 1000);
    DataStream<Long> shared =
        new DataStream<>(
            env,
            new PartitionTransformation<>(
                numbers.getTransformation(),
                new RebalancePartitioner<>(),
                StreamExchangeMode.BATCH));
    DataStream<Long> sums =
        shared
            .filter(number -> number <= 500)
            .union(shared.filter(number -> number > 500))
            .map(number -> Tuple2.of(number % 3, number), Types.TUPLE(Types.LONG, Types.LONG))
            .keyBy(pair -> pair.f0, Types.LONG)
            .sum(1)
            .map(pair -> pair.f1, Types.LONG);
    return sums.executeAndCollect(10).stream().sorted().toList().toString();
  }

  private static final class FirstThenSecond extends AbstractStreamOperator<String>
      implements TwoInputStreamOperator<Long, Long, String>, InputSelectable, BoundedMultiInput {
    private static final long serialVersionUID = 1L;
    private boolean firstEnded;
    private long first;
    private long second;
    private long early;

    @Override
    public InputSelection nextSelection() {
      return firstEnded ? InputSelection.SECOND : InputSelection.FIRST;
    }

    @Override
    public void processElement1(StreamRecord<Long> record) {
      first += record.getValue();
    }

    @Override
    public void processElement2(StreamRecord<Long> record) {
      second += record.getValue();
      early += firstEnded ? 0 : 1;
    }

    @Override
    public void endInput(int input) {
      if (input == 1) {
        firstEnded = true;
      } else {
        output.collect(new StreamRecord<>(first + " " + second + " early=" + early));
      }
    }
  }
}
