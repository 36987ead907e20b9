import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.flink.util.ExceptionUtils;

/** Arguments: an empty directory and a stored plan. Prints one line for each check. */
public final class Checks {
  private Checks() {}

  public static void main(String[] arguments) throws Exception {
    System.out.println("ended: " + RestoreAfterEnd.streaming(Path.of(arguments[0], "streaming")));
    System.out.println("batch restart: " + RestoreAfterEnd.batch(Path.of(arguments[0], "batch")));
    System.out.println("drained: " + Drain.withoutCheckpoints(Path.of(arguments[0], "drained")));
    System.out.println("initialized: " + RestoreAfterEnd.initializations());
    System.out.println("selected: " + Edges.selectInputs());
    System.out.println("flushed: " + Edges.flushWhileBlocked());
    System.out.println("batch: " + Edges.batch());
    System.out.println("cached: " + Caching.results());
    System.out.println("keeps parallelism: " + keepsParallelism());
    System.out.println("queryable: " + queryableState());
    System.out.println("repeatable plans: " + Plans.areRepeatable());
    System.out.println("stored plan: " + Plans.read(Path.of(arguments[1])));
  }

  /** Flink itself sets the parallelism while it configures an environment or expands a sink. */
  private static List<String> keepsParallelism() {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    Runnable configure = () -> env.configure(new Configuration());
    Runnable passOn = () -> env.setParallelism(env.getParallelism());
    Runnable passOnInConfig = () -> env.getConfig().setParallelism(env.getParallelism());
    Runnable setSame = () -> Serial.configure(env);
    List<String> marks = new ArrayList<>();
    for (Runnable step :
        List.of(configure, configure, passOn, passOnInConfig, setSame, configure)) {
      step.run();
      env.fromSequence(1, 1).sinkTo(new DiscardingSink<>());
      var settings = env.getStreamGraph().getJobConfiguration();
      marks.add(settings.getString("weir.internal.keeps-parallelism", "false"));
    }
    return marks;
  }

  private static final class Serial {
    static void configure(StreamExecutionEnvironment env) {
      env.getConfig().setParallelism(1);
    }
  }

  @SuppressWarnings("deprecation")
  private static String queryableState() {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.fromSequence(1, 1).keyBy(number -> number).asQueryableState("numbers");
    try {
      return env.execute().toString();
    } catch (Exception refused) {
      return ExceptionUtils.stringifyException(refused).contains("does not support queryable state")
          ? "refused"
          : refused.toString();
    }
  }
}
