import com.amazonaws.services.kinesisanalytics.runtime.KinesisAnalyticsRuntime;
import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Makes the mistake that the first argument names. */
public class Mistakes {
  public static void main(String[] args) throws Exception {
    switch (args[0]) {
      case "throw" -> {
        KinesisAnalyticsRuntime.getApplicationProperties();
        throw new IllegalStateException("no topic", new Exception("root cause"));
      }
      case "exit" -> System.exit(0);
      case "load" -> Class.forName(args[1]);
      case "local" -> run(StreamExecutionEnvironment.createLocalEnvironment(), false);
      case "remote" ->
          run(
              StreamExecutionEnvironment.createRemoteEnvironment(
                  "127.0.0.1", Integer.parseInt(args[1])),
              false);
      case "construct" -> {
        Configuration target = Configuration.fromMap(Map.of("execution.target", "local"));
        run(new StreamExecutionEnvironment(target), false);
      }
      case "exit-in-job" -> run(StreamExecutionEnvironment.getExecutionEnvironment(), true);
      case "exit-after-job" -> {
        run(StreamExecutionEnvironment.getExecutionEnvironment(), false);
        System.exit(3);
      }
      case "submit" -> {
        StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
        for (int i = 1; i < args.length; i++) {
          env.fromSequence(1, 1).print();
          env.executeAsync(args[i]);
        }
      }
      case "fail" -> {
        StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
        env.fromSequence(7, 7).map(Launch::refuse).print();
        env.executeAsync("doomed");
      }
      default -> Runtime.getRuntime().addShutdownHook(new Thread(() -> System.out.println("hook")));
    }
  }

  static void run(StreamExecutionEnvironment env, boolean exit) throws Exception {
    env.fromSequence(1, 1)
        .map(number -> {
          if (exit) {
            System.exit(0);
          }
          return number;
        })
        .print();
    env.execute();
  }
}
