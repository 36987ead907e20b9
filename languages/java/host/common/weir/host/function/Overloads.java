package weir.host.function;

import java.lang.reflect.Method;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import weir.host.arrow.SqlTypes;

/** Finds the calls in which the nullability of an argument could select another signature. */
final class Overloads {
  private Overloads() {}

  /** The arguments as NOT NULL where each overload needs it, and everywhere for type hints. */
  static List<List<Argument>> notNullVariants(Class<?> function, List<Argument> given) {
    List<Method> methods =
        Stream.of(function.getMethods()).filter(method -> method.getName().equals("eval")).toList();
    return Stream.concat(
            methods.stream().map(method -> notNullForPrimitives(method, given)),
            Stream.of(given.stream().map(Argument::assumingNotNull).toList()))
        .filter(variant -> !variant.equals(given))
        .distinct()
        .toList();
  }

  private static List<Argument> notNullForPrimitives(Method method, List<Argument> given) {
    return IntStream.range(0, given.size())
        .mapToObj(index ->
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

  /** For the same classes, type hints can cast an argument differently, or give another result. */
  static boolean differ(Signature first, Signature second) {
    return !first.argumentClasses().equals(second.argumentClasses())
        || !casts(first).equals(casts(second))
        || !result(first).equals(result(second));
  }

  /** Without NOT NULL at any depth, which changes no value. */
  private static String result(Signature signature) {
    return SqlTypes.text(signature.resultType()).replace(" NOT NULL", "");
  }

  private static List<LogicalType> casts(Signature signature) {
    return signature.argumentTypes().stream().map(type -> type.copy(true)).toList();
  }

  static String describe(Signature signature) {
    return signature.parameters().stream()
        .map(DataType::getConversionClass)
        .map(Class::getSimpleName)
        .collect(Collectors.joining(", ", "eval(", ") returning " + result(signature)));
  }
}
