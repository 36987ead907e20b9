import java.security.AccessController;
import java.security.PrivilegedAction;
import java.util.Set;
import javax.security.auth.Subject;
import javax.security.auth.x500.X500Principal;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Is compiled for Java 25, and finds its user as older Hadoop and Kafka clients do. */
@SuppressWarnings("removal")
public final class Java25 {
  private Java25() {}

  private static String user() {
    return switch (Subject.getSubject(AccessController.getContext())) {
      case null -> "nobody";
      case Subject subject -> subject.getPrincipals().iterator().next().getName();
    };
  }

  private static String userAs(String name) {
    Subject subject = new Subject(true, Set.of(new X500Principal(name)), Set.of(), Set.of());
    return Subject.doAs(subject, (PrivilegedAction<String>) Java25::user);
  }

  /**
   * Flink reads the class file to remove the reference to this object, which is not serializable.
   */
  private MapFunction<String, String> describe() {
    return new MapFunction<>() {
      private static final long serialVersionUID = 1;

      @Override
      public String map(String main) {
        return "main: %s, task: %s, outside: %s".formatted(main, userAs("CN=bob"), user());
      }
    };
  }

  public static void main(String[] args) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment();
    env.setParallelism(1);
    env.fromData(userAs("CN=alice")).map(new Java25().describe()).print();
    env.execute();
  }
}
