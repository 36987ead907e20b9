import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Installs a security manager in "main" or in a "task", which Java 24 and later refuse. */
@SuppressWarnings("removal")
public final class Sandbox {
  private Sandbox() {}

  private static String enter(String place) {
    System.setSecurityManager(new SecurityManager());
    return place;
  }

  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.fromData(args[0].equals("main") ? enter("main") : "task").map(Sandbox::enter).print();
    env.execute();
  }
}
