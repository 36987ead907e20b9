package weir.host.function;

import java.io.IOException;
import java.lang.reflect.Field;
import java.util.Optional;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.functions.UserDefinedFunction;
import org.apache.flink.table.functions.UserDefinedFunctionHelper;
import org.apache.flink.util.InstantiationUtil;
import weir.host.bridge.Messages.JavaCall;

/** Creates the function object of a JavaCall. */
final class Instances {
  private Instances() {}

  static UserDefinedFunction create(JavaCall call, ClassLoader loader)
      throws IOException, ReflectiveOperationException {
    byte[] serialized = call.instance();
    if (serialized.length > 0) {
      return InstantiationUtil.deserializeObject(serialized, loader);
    }
    String name = call.className();
    Class<?> type = find(name, loader).orElseThrow(() -> missing(name, loader));
    if (!UserDefinedFunction.class.isAssignableFrom(type)) {
      // The class with the name of a Scala object only forwards to that object.
      type =
          find(name + "$", loader).filter(UserDefinedFunction.class::isAssignableFrom).orElse(type);
    }
    for (Field field : type.getFields()) {
      if (field.getName().equals("MODULE$")
          && field.get(null) instanceof UserDefinedFunction object) {
        return object;
      }
    }
    return UserDefinedFunctionHelper.instantiateFunction(type);
  }

  private static Optional<Class<?>> find(String name, ClassLoader loader) {
    try {
      return Optional.of(Class.forName(name, false, loader));
    } catch (ClassNotFoundException absent) {
      return Optional.empty();
    }
  }

  private static ValidationException missing(String name, ClassLoader loader) {
    String nested = name.replaceFirst("\\.(?=[^.]*$)", "\\$");
    String advice =
        find(nested, loader).isPresent()
            ? "write the nested class as '" + nested + "'"
            : "check its name, and add its jar with USING JAR or ADD JAR";
    return new ValidationException("no jar has the class '" + name + "'; " + advice);
  }
}
