import java.util.Arrays;
import java.util.Map;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.co.BroadcastProcessFunction;
import org.apache.flink.util.Collector;

/**
 * Broadcasts 60 MB, and fails once a checkpoint has all of it. After the restart, each subtask
 * prints how many of its entries are intact.
 */
public class LargeBroadcast {
  private static final int ENTRIES = 6000;
  private static final MapStateDescriptor<Long, byte[]> RULES =
      new MapStateDescriptor<>("rules", Long.class, byte[].class);

  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.enableCheckpointing(1000);
    env.fromSequence(0, 1)
        .connect(env.fromSequence(1, ENTRIES).broadcast(RULES))
        .process(new Keep(), Types.STRING)
        .print();
    env.execute();
  }

  static class Keep extends BroadcastProcessFunction<Long, Long, String>
      implements CheckpointedFunction, CheckpointListener {
    private static final long serialVersionUID = 1;
    private int received;
    private boolean restored;
    private long firstFullCheckpoint = Long.MAX_VALUE;

    @Override
    public void initializeState(FunctionInitializationContext context) throws Exception {
      int intact = 0;
      for (Map.Entry<Long, byte[]> rule :
          context.getOperatorStateStore().getBroadcastState(RULES).entries()) {
        intact += Arrays.equals(rule.getValue(), payload(rule.getKey())) ? 1 : 0;
      }
      restored = context.isRestored();
      if (restored) {
        System.out.println("intact," + intact);
      }
    }

    @Override
    public void processBroadcastElement(Long number, Context context, Collector<String> out)
        throws Exception {
      context.getBroadcastState(RULES).put(number, payload(number));
      received++;
    }

    @Override
    public void processElement(Long number, ReadOnlyContext context, Collector<String> out) {}

    @Override
    public void snapshotState(FunctionSnapshotContext context) {
      if (received == ENTRIES) {
        firstFullCheckpoint = Math.min(firstFullCheckpoint, context.getCheckpointId());
      }
    }

    @Override
    public void notifyCheckpointComplete(long checkpoint) {
      if (!restored && checkpoint >= firstFullCheckpoint) {
        throw new IllegalStateException("This failure is planned.");
      }
    }

    private static byte[] payload(long number) {
      byte[] bytes = new byte[10_000];
      Arrays.fill(bytes, (byte) number);
      return bytes;
    }
  }
}
