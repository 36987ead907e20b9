import java.util.Collection;
import java.util.List;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.SupportsCommitter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.bucketassigners.SimpleVersionedStringSerializer;

/** A BATCH job whose second subtask fails in its first commit. The argument is HALT or THROW. */
public record FailingCommit(boolean halts) implements Sink<Long>, SupportsCommitter<String> {
  public static void main(String[] arguments) throws Exception {
    Configuration settings = new Configuration();
    settings.setString("execution.runtime-mode", "BATCH");
    settings.setString("restart-strategy.type", "fixed-delay");
    var environment = StreamExecutionEnvironment.getExecutionEnvironment(settings);
    environment.fromSequence(1, 10).sinkTo(new FailingCommit(arguments[0].equals("HALT")));
    environment.execute("failing commit");
  }

  @Override
  public SinkWriter<Long> createWriter(WriterInitContext context) {
    return new CommittingSinkWriter<Long, String>() {
      @Override
      public void write(Long row, Context ignored) {}

      @Override
      public void flush(boolean endOfInput) {}

      @Override
      public Collection<String> prepareCommit() {
        return List.of("rows");
      }

      @Override
      public void close() {}
    };
  }

  @Override
  public Committer<String> createCommitter(CommitterInitContext context) {
    var task = context.getTaskInfo();
    return new Committer<>() {
      @Override
      public void commit(Collection<CommitRequest<String>> requests) {
        if (task.getIndexOfThisSubtask() == 1 && task.getAttemptNumber() == 0) {
          if (halts) {
            Runtime.getRuntime().halt(1);
          }
          throw new IllegalStateException("Injected failure in commit");
        }
      }

      @Override
      public void close() {}
    };
  }

  @Override
  public SimpleVersionedSerializer<String> getCommittableSerializer() {
    return SimpleVersionedStringSerializer.INSTANCE;
  }
}
