package weir.host.tableapi;

import java.io.IOException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.catalog.UnresolvedIdentifier;
import org.apache.flink.table.expressions.CallExpression;
import org.apache.flink.table.functions.BuiltInFunctionDefinition;
import org.apache.flink.table.functions.FunctionDefinition;
import org.apache.flink.table.functions.FunctionIdentifier;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.table.functions.TableFunction;
import org.apache.flink.table.functions.TemporalTableFunction;
import org.apache.flink.table.functions.UserDefinedFunction;
import org.apache.flink.table.functions.UserDefinedFunctionHelper;
import org.apache.flink.table.functions.python.PythonFunction;
import org.apache.flink.table.functions.python.PythonFunctionKind;
import org.apache.flink.table.types.DataType;
import org.apache.flink.util.InstantiationUtil;
import weir.host.bridge.Messages;
import weir.host.bridge.Messages.JavaCall;
import weir.host.bridge.Messages.Kind;
import weir.host.bridge.Messages.TableJob;
import weir.host.bridge.WireMessage;
import weir.host.library.NeedsFlink;

/** The user-defined functions of a script. Each becomes a temporary system function. */
final class ScriptFunctions {
  /** The job graph has a copy for each call. */
  private static final int INSTANCE_BYTES_MAX = 256 << 10;

  private final TableEnvironmentImpl tables;
  private final Map<String, WireMessage> byName = new TreeMap<>();
  private final Set<String> builtIns = new HashSet<>();

  ScriptFunctions(TableEnvironmentImpl tables) {
    this.tables = tables;
  }

  /** Adds a function that SQL text calls. */
  void addNamed(String name) {
    FunctionDefinition definition =
        Definitions.functionCatalog(tables)
            .lookupFunction(UnresolvedIdentifier.of(name))
            .orElseThrow()
            .getDefinition();
    if (!(definition instanceof BuiltInFunctionDefinition)) {
      byName.put(name, describe(name, definition));
    }
  }

  /** Adds the function of an expression, and returns a name that hides no other function. */
  String add(CallExpression call) {
    FunctionDefinition definition = call.getFunctionDefinition();
    String label =
        call.getFunctionIdentifier()
            .map(FunctionIdentifier::getFunctionName)
            .orElse(
                definition instanceof PythonFunction
                    ? definition.toString()
                    : definition.getClass().getSimpleName());
    WireMessage function = describe(label, definition);
    for (int number = 1; ; number++) {
      String name = label.toLowerCase(Locale.ROOT) + "$" + number;
      byName.putIfAbsent(name, function);
      if (byName.get(name).equals(function)) {
        return Sql.name(name);
      }
    }
  }

  /** Notes that an expression calls a built-in function by this name. */
  void useBuiltIn(String name) {
    builtIns.add(name.toLowerCase(Locale.ROOT));
  }

  /** Gives all functions to the job, and returns it. */
  TableJob addTo(TableJob job) {
    for (String name : builtIns) {
      if (byName.containsKey(name)) {
        throw new NeedsFlink("it calls both the built-in function '" + name + "' and its own");
      }
    }
    Map<String, JavaCall> inJava = new HashMap<>();
    byName.forEach((name, function) -> {
      if (function instanceof Messages.PythonFunction python) {
        job.addToPythonFunctions(python.name(name));
      } else {
        inJava.put(name, (JavaCall) function);
      }
    });
    return job.functions(inJava);
  }

  private WireMessage describe(String name, FunctionDefinition definition) {
    if (definition instanceof PythonFunction python) {
      return describePython(name, definition, python);
    }
    if (definition instanceof TemporalTableFunction
        || !(definition instanceof ScalarFunction || definition instanceof TableFunction)) {
      throw new NeedsFlink(
          "function '"
              + name
              + "' is not a plain scalar or table function, or was added with registerFunction()");
    }
    UserDefinedFunction function = (UserDefinedFunction) definition;
    try {
      byte[] instance =
          UserDefinedFunctionHelper.isClassNameSerializable(function)
              ? new byte[0]
              : InstantiationUtil.serializeObject(function);
      if (instance.length > INSTANCE_BYTES_MAX) {
        throw new NeedsFlink(
            "function '" + name + "' is larger than 256 KiB; load its data in open()");
      }
      return new JavaCall().className(function.getClass().getName()).instance(instance);
    } catch (IOException failure) {
      throw new NeedsFlink("function '" + name + "' cannot be serialized: " + failure);
    }
  }

  private WireMessage describePython(
      String name, FunctionDefinition definition, PythonFunction function) {
    if (function.takesRowAsInput()) {
      throw new NeedsFlink("function '" + name + "' takes a whole row; pass it columns");
    }
    boolean isPandas = function.getPythonFunctionKind() == PythonFunctionKind.PANDAS;
    Kind kind =
        switch (definition.getKind()) {
          case SCALAR -> isPandas ? Kind.KIND_PANDAS : Kind.KIND_SCALAR;
          case ASYNC_SCALAR -> Kind.KIND_ASYNC;
          case TABLE -> Kind.KIND_TABLE;
          case AGGREGATE -> isPandas ? Kind.KIND_PANDAS_AGGREGATE : Kind.KIND_AGGREGATE;
          default -> throw new NeedsFlink("function '" + name + "' is a table aggregate function");
        };
    // This parses the types that the program has given as text.
    definition.getTypeInference(tables.getCatalogManager().getDataTypeFactory());
    DataType result = Definitions.field(function.getClass(), function, "resultType");
    DataType[] inputs = Definitions.field(function.getClass(), function, "inputTypes");
    var described =
        new Messages.PythonFunction()
            .pickled(function.getSerializedPythonFunction())
            .kind(kind)
            .resultType(Sql.type(result.getLogicalType()))
            .nonDeterministic(!definition.isDeterministic());
    for (DataType input : inputs == null ? new DataType[0] : inputs) {
      described.addToArgumentTypes(Sql.type(input.getLogicalType()));
    }
    return described;
  }
}
