import java.util.Locale;
import org.apache.flink.table.functions.ScalarFunction;

/** A function that makes a SQL script need Java. */
public final class Lower extends ScalarFunction {
  private static final long serialVersionUID = 1L;

  public String eval(String text) {
    return text.toLowerCase(Locale.ROOT);
  }

  /** Otherwise the planner replaces a call on a literal with its result. */
  @Override
  public boolean isDeterministic() {
    return false;
  }
}
