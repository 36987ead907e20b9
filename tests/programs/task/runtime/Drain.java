import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import org.apache.flink.api.common.JobStatus;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.state.StateInitializationContext;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.BoundedOneInput;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/** What an operator behind a shuffle sees of a stop with a drain. */
final class Drain {
  private static final List<String> CALLS = new CopyOnWriteArrayList<>();
  private static final Semaphore STARTED = new Semaphore(0);

  private Drain() {}

  /** Drains a job, resumes it from the savepoint, and drains it again. */
  static List<String> withoutCheckpoints(Path savepoints) throws Exception {
    Configuration resumed = new Configuration();
    resumed.setString("execution.state-recovery.path", drain(new Configuration(), savepoints));
    resumed.setString("execution.state-recovery.allow-repeated-output", "true");
    drain(resumed, savepoints);
    return CALLS;
  }

  private static String drain(Configuration settings, Path savepoints) throws Exception {
    settings.setString("execution.checkpointing.interval", "0 ms");
    StreamExecutionEnvironment env =
        StreamExecutionEnvironment.getExecutionEnvironment(settings).setParallelism(1);
    env.fromSequence(0, Long.MAX_VALUE - 1).rebalance().transform("calls", Types.LONG, new Calls());
    JobClient job = env.executeAsync("drain");
    STARTED.acquire();
    while (job.getJobStatus().get() != JobStatus.RUNNING) {
      Thread.sleep(10);
    }
    return job.stopWithSavepoint(true, savepoints.toString(), SavepointFormatType.CANONICAL).get();
  }

  private static final class Calls extends AbstractStreamOperator<Long>
      implements OneInputStreamOperator<Long, Long>, BoundedOneInput {
    private static final long serialVersionUID = 1L;
    private boolean started;

    @Override
    public void initializeState(StateInitializationContext context) {
      if (context.isRestored()) {
        CALLS.add("restored");
      }
    }

    @Override
    public void processElement(StreamRecord<Long> record) {
      if (!started) {
        started = true;
        STARTED.release();
      }
    }

    @Override
    public void endInput() {
      CALLS.add("end");
    }

    @Override
    public void notifyCheckpointComplete(long checkpoint) {
      CALLS.add("commit");
    }

    @Override
    public void close() {
      CALLS.add("close");
    }
  }
}
