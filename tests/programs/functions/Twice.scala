import org.apache.flink.table.functions.ScalarFunction

class Twice extends ScalarFunction {
  def eval(text: String): String = List.fill(2)(text).mkString("-")
}
