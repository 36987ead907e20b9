package weir.host.runtime;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import org.apache.flink.api.common.accumulators.LongCounter;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/**
 * Fails a job whose {@code DataStream.cache()} has other records than Flink would have stored. The
 * checksum is a sum of hashes, so it does not depend on the order or partitioning of the records.
 */
public final class CacheCheck<T> extends AbstractStreamOperator<T>
    implements OneInputStreamOperator<T, T> {
  public static final String SETTING = "execution.cache-check.enabled";

  private static final long serialVersionUID = 1L;

  private final String accumulator;
  private final Long expected;
  private transient TypeSerializer<T> serializer;
  private transient DataOutputSerializer buffer;
  private transient MessageDigest hash;
  private transient LongCounter checksum;

  /** {@code expected} is null unless an earlier job has computed the stream. */
  public CacheCheck(String accumulator, Long expected) {
    this.accumulator = accumulator;
    this.expected = expected;
  }

  @Override
  public void open() throws Exception {
    serializer = getOperatorConfig().getTypeSerializerIn(0, getUserCodeClassloader());
    buffer = new DataOutputSerializer(256);
    hash = MessageDigest.getInstance("SHA-256");
    checksum = getRuntimeContext().getLongCounter(accumulator);
  }

  @Override
  public void processElement(StreamRecord<T> record) throws IOException {
    buffer.clear();
    serializer.serialize(record.getValue(), buffer);
    hash.update(buffer.wrapAsByteBuffer());
    checksum.add(ByteBuffer.wrap(hash.digest()).getLong());
  }

  @Override
  public void finish() throws IOException {
    if (expected == null) {
      return;
    }
    int subtasks = getRuntimeContext().getTaskInfo().getNumberOfParallelSubtasks();
    Tuple2<Integer, Long> total =
        getRuntimeContext()
            .getGlobalAggregateManager()
            .updateGlobalAggregate(accumulator, checksum.getLocalValue(), new CountAndSum());
    if (total.f0 == subtasks && !expected.equals(total.f1)) {
      throw new SuppressRestartsException(
          new IOException(
              "A cached stream has other records than in an earlier job, because Weir computes"
                  + " DataStream.cache() again for each job. Write the stream to files and read"
                  + " those. To accept the new records, call invalidate() or set '"
                  + SETTING
                  + "' to false."));
    }
  }

  private static final class CountAndSum
      implements AggregateFunction<Long, Tuple2<Integer, Long>, Tuple2<Integer, Long>> {
    private static final long serialVersionUID = 1L;

    @Override
    public Tuple2<Integer, Long> createAccumulator() {
      return Tuple2.of(0, 0L);
    }

    @Override
    public Tuple2<Integer, Long> add(Long value, Tuple2<Integer, Long> total) {
      return merge(total, Tuple2.of(1, value));
    }

    @Override
    public Tuple2<Integer, Long> getResult(Tuple2<Integer, Long> total) {
      return total;
    }

    @Override
    public Tuple2<Integer, Long> merge(Tuple2<Integer, Long> left, Tuple2<Integer, Long> right) {
      return Tuple2.of(left.f0 + right.f0, left.f1 + right.f1);
    }
  }
}
