import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.annotation.FunctionHint;
import org.apache.flink.table.annotation.InputGroup;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.catalog.DataTypeFactory;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.table.functions.TableFunction;
import org.apache.flink.table.types.inference.TypeInference;
import org.apache.flink.table.types.inference.TypeStrategies;
import org.apache.flink.types.Row;

/** The functions of tests/tests/hosted/functions.rs. */
@SuppressWarnings("serial")
public final class Functions {
  private Functions() {}

  /** Returns a value of any type. */
  public static class Same extends ScalarFunction {
    public Object eval(Object value) {
      return value;
    }

    @Override
    public TypeInference getTypeInference(DataTypeFactory types) {
      return TypeInference.newBuilder().outputTypeStrategy(TypeStrategies.argument(0)).build();
    }
  }

  /** Shows what Java has received, since a round trip hides mistakes that cancel out. */
  public static class Seen extends ScalarFunction {
    public String eval(@DataTypeHint(inputGroup = InputGroup.ANY) Object... values) {
      return Arrays.deepToString(values);
    }
  }

  public static class Overloaded extends ScalarFunction {
    public Long eval(Long number) {
      return number == null ? -1 : 2 * number;
    }

    public String eval(String text) {
      return text == null ? null : text + "!";
    }
  }

  public static class Pick extends ScalarFunction {
    public String eval(int number) {
      return "int";
    }

    public String eval(Long number) {
      return "Long";
    }
  }

  /** The nullability of the argument selects only the result type. */
  public static class Eighth extends ScalarFunction {
    public BigDecimal eval(Integer number) {
      return BigDecimal.valueOf(number / 8.0);
    }

    @Override
    public TypeInference getTypeInference(DataTypeFactory types) {
      return TypeInference.newBuilder()
          .outputTypeStrategy(call -> {
            var argument = call.getArgumentDataTypes().get(0).getLogicalType();
            return Optional.of(DataTypes.DECIMAL(5, argument.isNullable() ? 3 : 1));
          })
          .build();
    }
  }

  public static class Amount extends ScalarFunction {
    public @DataTypeHint("DECIMAL(5, 2)") BigDecimal eval(String text) {
      return new BigDecimal(text);
    }
  }

  @FunctionHint(output = @DataTypeHint("ROW<amounts ARRAY<DECIMAL(5, 2)>>"))
  public static class Amounts extends TableFunction<Row> {
    public void eval(String text) {
      collect(Row.of((Object) new BigDecimal[] {new BigDecimal(text)}));
    }
  }

  public static class Successor extends ScalarFunction {
    public int eval(int number) {
      return number + 1;
    }
  }

  @FunctionHint(output = @DataTypeHint("ROW<word STRING, letters INT>"))
  public static class Words extends TableFunction<Row> {
    public void eval(String text) {
      if (text == null) {
        return;
      }
      for (String word : text.split(" ")) {
        collect(Row.of(word, word.length()));
      }
    }
  }

  /** Fails in the way that its argument names. */
  public static class Faulty extends ScalarFunction {
    public String eval(String fault) throws InterruptedException {
      switch (fault) {
        case "throws" -> throw new IllegalStateException("no such customer");
        case "hangs" -> new CountDownLatch(1).await();
        case "halts" -> Runtime.getRuntime().halt(7);
        case "grows" -> grow();
        default -> {}
      }
      return fault;
    }

    private static void grow() {
      List<byte[]> blocks = new ArrayList<>();
      while (true) {
        blocks.add(new byte[1 << 20]);
      }
    }
  }
}
