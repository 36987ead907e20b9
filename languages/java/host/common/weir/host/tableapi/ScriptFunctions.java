package weir.host.tableapi;

import java.io.IOException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.catalog.CatalogFunction;
import org.apache.flink.table.catalog.FunctionLanguage;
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
import org.apache.flink.util.InstantiationUtil;
import weir.host.bridge.Messages.JavaCall;
import weir.host.library.NeedsFlink;

/** The user-defined functions of a script. Each becomes a temporary system function. */
final class ScriptFunctions {
  /** The job graph has a copy for each call. */
  private static final int INSTANCE_BYTES_MAX = 256 << 10;

  private final TableEnvironmentImpl tables;
  private final Map<String, JavaCall> byName = new HashMap<>();
  private final Set<String> builtIns = new HashSet<>();

  ScriptFunctions(TableEnvironmentImpl tables) {
    this.tables = tables;
  }

  /** Adds a function that SQL text calls. */
  void addNamed(String name, CatalogFunction function) {
    // Looking it up would start an interpreter.
    if (function.getFunctionLanguage() == FunctionLanguage.PYTHON) {
      throw python(name);
    }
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
            .orElse(definition.getClass().getSimpleName());
    JavaCall function = describe(label, definition);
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

  /** All functions, by their names. */
  Map<String, JavaCall> finish() {
    for (String name : builtIns) {
      if (byName.containsKey(name)) {
        throw new NeedsFlink("it calls both the built-in function '" + name + "' and its own");
      }
    }
    return byName;
  }

  private JavaCall describe(String name, FunctionDefinition definition) {
    if (definition instanceof PythonFunction) {
      throw python(name);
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

  private static NeedsFlink python(String name) {
    return new NeedsFlink("function '" + name + "' is written in Python");
  }
}
