package weir.host.function;

import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.stream.IntStream;
import org.apache.flink.api.common.serialization.SerializerConfig;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.table.api.TableException;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.catalog.DataTypeFactory;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.table.functions.SpecializedFunction.ExpressionEvaluatorFactory;
import org.apache.flink.table.functions.TableFunction;
import org.apache.flink.table.functions.UserDefinedFunction;
import org.apache.flink.table.functions.UserDefinedFunctionHelper;
import org.apache.flink.table.functions.python.PythonFunction;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.inference.TypeInference;
import org.apache.flink.table.types.inference.TypeInferenceUtil;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.NullType;
import org.apache.flink.table.types.logical.StructuredType;
import org.apache.flink.table.types.utils.DataTypeUtils;
import org.apache.flink.util.ExceptionUtils;
import weir.host.arrow.SqlTypes;
import weir.host.bridge.Messages.JavaAnswer;
import weir.host.bridge.Messages.JavaCall;
import weir.host.library.NeedsFlink;

/**
 * Resolves calls with Flink's type inference, but without its planner, which takes seconds to load.
 */
public final class Resolver {
  private final ClassLoader loader;
  private final Configuration settings;

  public Resolver(ClassLoader loader, Configuration settings) {
    this.loader = loader;
    this.settings = settings;
  }

  public JavaAnswer describe(JavaCall call) {
    JavaAnswer answer = new JavaAnswer();
    try {
      UserDefinedFunction function = load(call);
      List<Argument> given = arguments(call);
      Signature signature = resolve(function, given);
      checkOverloads(function, given, signature);
      return answer.signature(signature.describe());
    } catch (Exception | LinkageError thrown) {
      return ExceptionUtils.findThrowable(thrown, NeedsFlink.class)
          .map(reason -> answer.needsFlink(reason.getMessage()))
          .orElseGet(() -> answer.mistake(Traces.summarize(thrown)));
    }
  }

  Signature resolve(JavaCall call) throws IOException, ReflectiveOperationException {
    return resolve(load(call), arguments(call));
  }

  private UserDefinedFunction load(JavaCall call) throws IOException, ReflectiveOperationException {
    UserDefinedFunction function = Instances.create(call, loader);
    checkKind(function);
    if (readsProperties(function.getClass())) {
      throw new NeedsFlink(function, "reads runtime properties");
    }
    UserDefinedFunctionHelper.prepareInstance(settings, function);
    return function;
  }

  private static List<Argument> arguments(JavaCall call) {
    return call.arguments().stream().map(Argument::of).toList();
  }

  private Signature resolve(UserDefinedFunction function, List<Argument> given)
      throws ReflectiveOperationException {
    try {
      return infer(function, given);
    } catch (ValidationException refusal) {
      // A primitive parameter takes only NOT NULL, which Flink's planner infers for more values
      // than Weir's, such as the result of another function. Call refuses an actual NULL.
      try {
        return infer(function, given.stream().map(Argument::assumingNotNull).toList());
      } catch (ValidationException again) {
        throw refusal;
      }
    }
  }

  /** An argument that is nullable here can be NOT NULL in Flink, and select another overload. */
  private void checkOverloads(UserDefinedFunction function, List<Argument> given, Signature found)
      throws ReflectiveOperationException {
    for (List<Argument> variant : Overloads.notNullVariants(function.getClass(), given)) {
      Signature other;
      try {
        other = infer(function, variant);
      } catch (ValidationException | TableException noOverload) {
        continue;
      }
      if (Overloads.differ(found, other)) {
        throw new NeedsFlink(
            function,
            "is called as %s or %s depending on the nullability of an argument (use boxed, nullable parameters to run natively)"
                .formatted(Overloads.describe(found), Overloads.describe(other)));
      }
    }
  }

  private Signature infer(UserDefinedFunction function, List<Argument> given)
      throws ReflectiveOperationException {
    DataTypeFactory factory = typeFactory();
    TypeInference inference = function.getTypeInference(factory);
    var site = new CallSite(factory, function, withOmitted(given, inference), null);
    TypeInferenceUtil.Result inferred = TypeInferenceUtil.runTypeInference(inference, site, null);
    List<DataType> parameters = inferred.getExpectedArgumentTypes();
    DataType result = inferred.getOutputDataType();

    List<LogicalType> columns =
        IntStream.range(0, given.size())
            .mapToObj(index -> given.get(index).castFor(parameters.get(index).getLogicalType()))
            .toList();
    var signature =
        new Signature(
            specialize(site.resolved(parameters, result)),
            parameters,
            result,
            columns,
            function.isDeterministic());
    columns.forEach(type -> checkType(function, "takes", type));
    checkType(function, "returns", signature.resultType());
    checkMethods(signature, site.getName());
    return signature;
  }

  /** Flink's public way to this class is a whole catalog manager. */
  private DataTypeFactory typeFactory() throws ReflectiveOperationException {
    var constructor =
        Class.forName("org.apache.flink.table.catalog.DataTypeFactoryImpl")
            .getDeclaredConstructor(
                ClassLoader.class, ReadableConfig.class, SerializerConfig.class);
    constructor.setAccessible(true);
    return (DataTypeFactory) constructor.newInstance(loader, settings, null);
  }

  @SuppressWarnings("deprecation") // Flink 1.20 does not have the replacement.
  private static List<Argument> withOmitted(List<Argument> given, TypeInference inference) {
    List<Boolean> optional = inference.getOptionalArguments().orElse(List.of());
    List<Argument> all = new ArrayList<>(given);
    while (all.size() < optional.size() && optional.get(all.size())) {
      LogicalType type =
          inference
              .getTypedArguments()
              .map(types -> types.get(all.size()).getLogicalType())
              .orElseGet(NullType::new);
      all.add(new Argument(type, null, true));
    }
    return all;
  }

  private UserDefinedFunction specialize(CallSite site) {
    InvocationHandler refuse =
        (proxy, method, arguments) -> {
          throw new NeedsFlink(site.function(), "has Flink's planner evaluate expressions");
        };
    Class<?>[] factory = {ExpressionEvaluatorFactory.class};
    var evaluators =
        (ExpressionEvaluatorFactory)
            Proxy.newProxyInstance(Resolver.class.getClassLoader(), factory, refuse);
    return UserDefinedFunctionHelper.createSpecializedFunction(
        site.getName(), site.function(), site, loader, settings, evaluators);
  }

  private static void checkKind(UserDefinedFunction function) {
    if (function instanceof PythonFunction) {
      throw new NeedsFlink(function, "is a PyFlink function");
    }
    if (!(function instanceof ScalarFunction || function instanceof TableFunction)) {
      String kind = function.getKind().name().toLowerCase(Locale.ROOT).replace('_', ' ');
      throw new NeedsFlink(
          function, (kind.startsWith("a") ? "is an " : "is a ") + kind + " function");
    }
  }

  private static boolean readsProperties(Class<?> function) throws IOException {
    try (InputStream code =
        function.getResourceAsStream("/" + function.getName().replace('.', '/') + ".class")) {
      return code != null
          && new String(code.readAllBytes(), StandardCharsets.ISO_8859_1)
              .contains("/KinesisAnalyticsRuntime");
    }
  }

  private static void checkType(UserDefinedFunction function, String verb, LogicalType type) {
    SqlTypes.unsupported(type)
        .ifPresent(part -> {
          String kind = part instanceof StructuredType ? "structured type " : "type ";
          throw new NeedsFlink(function, verb + " the " + kind + part);
        });
  }

  private static void checkMethods(Signature signature, String name) throws NoSuchMethodException {
    Class<? extends UserDefinedFunction> type = signature.function().getClass();
    if (signature.isTable()
        && type.getMethod("finish").getDeclaringClass() != TableFunction.class) {
      throw new NeedsFlink(
          signature.function(), "overrides finish(), which may emit rows at the end of the input");
    }
    signature.parameters().forEach(DataTypeUtils::validateOutputDataType);
    DataTypeUtils.validateInputDataType(signature.result());
    Class<?>[] parameters =
        signature.parameters().stream().map(DataType::getConversionClass).toArray(Class<?>[]::new);
    Class<?> result = signature.isTable() ? void.class : signature.result().getConversionClass();
    UserDefinedFunctionHelper.validateClassForRuntime(type, "eval", parameters, result, name);
  }
}
