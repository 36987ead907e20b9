package weir.pipelines;

import java.util.Locale;
import org.apache.flink.table.functions.ScalarFunction;

/** Does little, so that the benchmark measures the cost of calling it. */
public class LowerCase extends ScalarFunction {
  private static final long serialVersionUID = 1L;

  public String eval(String text) {
    return text == null ? null : text.toLowerCase(Locale.ROOT);
  }
}
