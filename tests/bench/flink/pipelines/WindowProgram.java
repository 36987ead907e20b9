package weir.pipelines;

import static org.apache.flink.table.api.Expressions.$;
import static org.apache.flink.table.api.Expressions.lit;

import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.Tumble;

/** The pipeline "window" in the Table API. The arguments are its CREATE TABLE statements. */
public class WindowProgram {
  public static void main(String[] definitions) {
    TableEnvironment tables = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
    for (String definition : definitions) {
      tables.executeSql(definition);
    }
    tables
        .from("events")
        .addColumns($("geo").get("country").as("country"))
        .window(Tumble.over(lit(1).seconds()).on($("ts")).as("w"))
        .groupBy($("w"), $("country"))
        .select($("id").max(), $("country"), $("user_id").count().distinct(), $("amount").sum())
        .executeInsert("results");
  }
}
