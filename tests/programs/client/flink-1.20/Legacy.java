import org.apache.flink.api.common.restartstrategy.RestartStrategies;
import org.apache.flink.api.java.ExecutionEnvironment;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Uses what Flink 2 has removed. */
@SuppressWarnings("deprecation")
public class Legacy {
  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.setRestartStrategy(RestartStrategies.fixedDelayRestart(2, 0));
    env.fromSequence(1, 1)
        .map(number -> {
          System.out.println("attempt");
          return Launch.refuse(number);
        })
        .print();
    try {
      env.execute();
    } catch (Exception failed) {
      ExecutionEnvironment.getExecutionEnvironment().fromElements(1).print();
    }
  }
}
