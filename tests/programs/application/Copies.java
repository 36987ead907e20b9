import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

/** Copies the lines of the files in {@code in} to {@code out}, both in the given directory. */
public final class Copies {
  public static void main(String[] arguments) {
    TableEnvironment tables = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
    String table =
        "CREATE TABLE `%2$s` (v STRING) WITH ('connector' = 'filesystem', 'path' = '%1$s/%2$s',"
            + " 'format' = 'csv')";
    tables.executeSql(table.formatted(arguments[0], "in"));
    tables.executeSql(table.formatted(arguments[0], "out"));
    tables.executeSql("INSERT INTO `out` SELECT * FROM `in`");
  }
}
