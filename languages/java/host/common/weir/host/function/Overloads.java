package weir.host.function;

import java.lang.reflect.Method;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;

/** Finds the calls in which the nullability of an argument could select another {@code eval}. */
final class Overloads {
  private Overloads() {}

  /** The arguments as NOT NULL where each overload needs it, and everywhere for type hints. */
  static List<List<Argument>> notNullVariants(Class<?> function, List<Argument> given) {
    List<Method> methods =
        Stream.of(function.getMethods()).filter(method -> method.getName().equals("eval")).toList();
    if (methods.size() < 2) {
      return List.of();
    }
    return Stream.concat(
            methods.stream().map(method -> notNullForPrimitives(method, given)),
            Stream.of(given.stream().map(Argument::assumingNotNull).toList()))
        .filter(variant -> !variant.equals(given))
        .distinct()
        .toList();
  }

  private static List<Argument> notNullForPrimitives(Method method, List<Argument> given) {
    return IntStream.range(0, given.size())
        .mapToObj(
            index ->
                isPrimitive(method, index) ? given.get(index).assumingNotNull() : given.get(index))
        .toList();
  }

  private static boolean isPrimitive(Method method, int index) {
    Class<?>[] parameters = method.getParameterTypes();
    int last = parameters.length - 1;
    return method.isVarArgs() && index >= last
        ? parameters[last].getComponentType().isPrimitive()
        : index <= last && parameters[index].isPrimitive();
  }

  /** Type hints can cast an argument differently for the same class. */
  static boolean differ(Signature first, Signature second) {
    return !first.argumentClasses().equals(second.argumentClasses())
        || !casts(first).equals(casts(second));
  }

  private static List<LogicalType> casts(Signature signature) {
    return signature.argumentTypes().stream().map(type -> type.copy(true)).toList();
  }

  static String describe(Signature signature) {
    return signature.parameters().stream()
        .map(DataType::getConversionClass)
        .map(Class::getSimpleName)
        .collect(Collectors.joining(", ", "eval(", ")"));
  }
}
