package example;

import org.apache.flink.table.functions.ScalarFunction;

/** Another version of the function in examples/java-function. */
public class MaskEmail extends ScalarFunction {
  private static final long serialVersionUID = 1L;

  public String eval(String address) {
    return "hidden";
  }
}
