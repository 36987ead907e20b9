package weir.host.function;

import java.util.StringJoiner;
import org.apache.flink.table.runtime.generated.CompileUtils;

/**
 * Calls {@code eval}. Flink's compiler generates the call, so it chooses the same overload as in
 * Flink.
 */
public abstract class Invoker {
  private static final String SOURCE =
      """
      package weir.host.function;
      public final class Eval extends weir.host.function.Invoker {
        public Object invoke(Object function, Object[] arguments) throws Throwable { %s }
      }
      """;

  public abstract Object invoke(Object function, Object[] arguments) throws Throwable;

  static Invoker compile(Signature signature, ClassLoader loader)
      throws ReflectiveOperationException {
    String function = signature.function().getClass().getName();
    var call = new StringJoiner(", ", "((" + function + ") function).eval(", ");");
    for (int i = 0; i < signature.parameters().size(); i++) {
      Class<?> type = signature.argumentClasses().get(i);
      call.add("(" + type.getTypeName() + ") arguments[" + i + "]");
    }
    String body = signature.isTable() ? call + " return null;" : "return " + call;
    Class<Invoker> compiled =
        CompileUtils.compile(loader, "weir.host.function.Eval", SOURCE.formatted(body));
    return compiled.getConstructor().newInstance();
  }
}
