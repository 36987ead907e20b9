import static org.apache.flink.table.api.Expressions.$;
import static org.apache.flink.table.api.Expressions.array;
import static org.apache.flink.table.api.Expressions.call;
import static org.apache.flink.table.api.Expressions.callSql;
import static org.apache.flink.table.api.Expressions.ifThenElse;
import static org.apache.flink.table.api.Expressions.jsonString;
import static org.apache.flink.table.api.Expressions.lit;
import static org.apache.flink.table.api.Expressions.map;
import static org.apache.flink.table.api.Expressions.nullOf;
import static org.apache.flink.table.api.Expressions.row;
import static org.apache.flink.table.api.Expressions.rowInterval;
import static org.apache.flink.table.api.Expressions.timestampDiff;

import java.math.BigDecimal;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.Over;
import org.apache.flink.table.api.Session;
import org.apache.flink.table.api.Slide;
import org.apache.flink.table.api.StatementSet;
import org.apache.flink.table.api.Table;
import org.apache.flink.table.api.TableDescriptor;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.table.api.Tumble;
import org.apache.flink.table.expressions.TimeIntervalUnit;
import org.apache.flink.table.expressions.TimePointUnit;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.table.functions.TableFunction;

/** Prints the results of the groups of queries that the arguments name, in one job. */
public class Queries {
  private final TableEnvironment tables;
  private final StatementSet job;
  private final Table events;

  public static class Prefix extends ScalarFunction {
    private static final long serialVersionUID = 1L;
    private final String prefix;

    public Prefix(String prefix) {
      this.prefix = prefix;
    }

    public String eval(String text) {
      return prefix + text;
    }
  }

  public static class Below extends TableFunction<Integer> {
    private static final long serialVersionUID = 1L;

    public void eval(Integer limit) {
      for (int number = 0; number < limit; number++) {
        collect(number);
      }
    }
  }

  private Queries(boolean isBatch) {
    tables =
        TableEnvironment.create(
            isBatch ? EnvironmentSettings.inBatchMode() : EnvironmentSettings.inStreamingMode());
    tables.getConfig().setLocalTimeZone(ZoneId.of("Asia/Tokyo"));
    tables.executeSql(
        """
        CREATE TABLE events (
          id INT, k AS MOD(id, 3), name AS 'n' || CAST(NULLIF(id, 4) AS STRING),
          ts AS TIMESTAMPADD(SECOND, id, TIMESTAMP '2024-01-31 00:00:00.000'),
          WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE
        ) WITH ('connector' = 'datagen', 'number-of-rows' = '9',
          'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '9')
        """);
    job = tables.createStatementSet();
    events = tables.from("events");
  }

  public static void main(String[] groups) throws Exception {
    Queries queries = new Queries(groups[0].equals("batch"));
    for (String group : groups) {
      Queries.class.getDeclaredMethod(group).invoke(queries);
    }
    TableResult result = queries.job.execute();
    result.await();
    System.out.println(result.getJobClient().orElseThrow().getJobStatus().get());
  }

  private void print(String label, Table table) {
    job.add(
        table.insertInto(
            TableDescriptor.forConnector("print").option("print-identifier", label).build()));
  }

  void explain() {
    System.err.println(job.explain());
  }

  void sql() {
    tables.createTemporaryView("odd", events.filter($("id").mod(2).isEqual(1)));
    tables.executeSql("CREATE VIEW named AS SELECT * FROM odd WHERE name <> 'n;3' -- comment");
    tables.executeSql(
        "CREATE TABLE shown (a STRING, b BIGINT, c INT) WITH ('connector' = 'print')");
    job.addInsertSql("INSERT INTO shown (b, a) SELECT id, name FROM named;");
    Table sums =
        tables.sqlQuery(
            "SELECT SUM(id) AS total, COUNT(*) FROM TABLE(TUMBLE(TABLE named, DESCRIPTOR(ts),"
                + " INTERVAL '5' SECOND)) GROUP BY window_start, window_end");
    print("sql", sums.addColumns($("total").times(2)));
  }

  void expressions() {
    print(
        "numbers",
        events.select(
            $("id").dividedBy(new BigDecimal("2")),
            $("id").minus(-1).times(1.5),
            $("id").plus(1L).in(2L, 3L),
            $("id").between(2, 4).not(),
            callSql("id + 1").times(2)));
    print(
        "strings",
        events.select(
            $("name").plus($("id")),
            $("name").upperCase().trim("N"),
            $("name").substring(2, 1).cast(DataTypes.INT()),
            ifThenElse($("name").like("%1"), "it's $1", "\\")));
    print(
        "times",
        events.select(
            $("ts").plus(lit(5).millis()),
            $("ts").plus(lit(-1500).millis()),
            $("ts").plus(lit(-14).months()),
            $("ts").minus(lit(400).days()),
            $("ts").extract(TimeIntervalUnit.SECOND),
            timestampDiff(TimePointUnit.SECOND, lit(LocalDateTime.of(2024, 1, 1, 0, 0)), $("ts")),
            lit(Instant.ofEpochSecond(7)).cast(DataTypes.STRING())));
    print(
        "nested",
        events
            .select(
                row($("id"), $("name")).as("r"),
                array($("id"), 2L).as("a"),
                map("k", $("k")).as("m"))
            .select($("r").get(1), jsonString($("r")), $("a").at(1), $("m").at("k")));
    print(
        "values",
        tables.fromValues(row(1, "a"), row(2L, "abc"), row(3, nullOf(DataTypes.STRING()))));
  }

  void windows() {
    print(
        "tumble",
        events
            .window(Tumble.over(lit(4050).millis()).on($("ts")).as("w"))
            .groupBy($("w"))
            .select($("w").start(), $("w").rowtime(), $("k").count().distinct(), $("id").avg()));
    print(
        "slide",
        events
            .window(Slide.over(lit(6).seconds()).every(lit(3).seconds()).on($("ts")).as("w"))
            .groupBy($("w"), $("k"))
            .select($("k"), $("w").end(), $("id").sum()));
    print(
        "session",
        events
            .window(Session.withGap(lit(4).seconds()).on($("ts")).as("w"))
            .groupBy($("w"), $("k"))
            .select($("w").end(), $("id").max()));
    print(
        "over",
        events
            .addColumns($("id").mod(2).as("parity"))
            .window(
                Over.partitionBy($("k"), $("parity"))
                    .orderBy($("ts"))
                    .preceding(rowInterval(2L))
                    .as("w"))
            .select($("id"), $("id").sum().over($("w"))));
  }

  /** These would print updates in streaming mode. */
  void batch() {
    Table ids = events.select($("id"));
    Table keys = events.select($("k").as("key")).distinct();
    print("empty", ids.filter($("id").isLess(0)).select($("id").count()));
    print("groups", events.groupBy($("k")).select($("k"), $("id").sum().plus(1)));
    print("join", ids.leftOuterJoin(keys, $("id").isEqual($("key"))));
    print("sets", ids.minus(keys).unionAll(ids.intersect(keys)));
    print("in", ids.filter($("id").in(keys)));
    print("first", events.select($("name")).orderBy($("name")).offset(1).fetch(2));
    print("last", events.select($("name")).orderBy($("name").desc()).fetch(2));
  }

  void functions() {
    tables.createTemporaryFunction("Tag", new Prefix("#"));
    print("named", tables.sqlQuery("SELECT TAG(name) FROM events"));
    print(
        "inline",
        events.select(call(new Prefix("a"), $("name")), call(new Prefix("b"), $("name"))));
    print(
        "lateral",
        events.leftOuterJoinLateral(call(Below.class, $("k")).as("n")).select($("id"), $("n")));
  }

  void redefined() {
    tables.executeSql("CREATE TEMPORARY VIEW chosen AS SELECT id FROM events WHERE id = 1");
    print("redefined", tables.sqlQuery("SELECT * FROM chosen"));
    tables.dropTemporaryView("chosen");
    tables.executeSql("CREATE TEMPORARY VIEW chosen AS SELECT id FROM events WHERE id = 2");
  }

  void collects() {
    events.select($("id")).execute().print();
  }
}
