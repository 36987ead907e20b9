import static org.apache.flink.table.api.Expressions.$;

import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.Table;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

/** An endless job with state. With an argument, its rows pass through a DataStream. */
public class Totals {
  public static void main(String[] arguments) {
    var tables =
        StreamTableEnvironment.create(StreamExecutionEnvironment.getExecutionEnvironment());
    tables.executeSql(
        "CREATE TABLE s (a INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10')");
    tables.executeSql("CREATE TABLE t (a INT, n BIGINT) WITH ('connector' = 'blackhole')");
    Table input = tables.from("s");
    if (arguments.length > 0) {
      input = tables.fromDataStream(tables.toDataStream(input));
    }
    input.groupBy($("a")).select($("a"), $("a").count()).executeInsert("t");
  }
}
