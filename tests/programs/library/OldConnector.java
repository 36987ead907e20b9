import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

/** Reads Kafka with whichever connector is in the jar, and restarts after any ordinary failure. */
public final class OldConnector {
  private OldConnector() {}

  public static void main(String[] args) {
    TableEnvironment tables = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
    tables.getConfig().set("execution.checkpointing.interval", "1 s");
    tables.executeSql(
        "CREATE TABLE s (v STRING) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'csv',"
            + " 'scan.startup.mode' = 'earliest-offset', 'properties.bootstrap.servers' = '"
            + args[0]
            + "')");
    tables.executeSql("CREATE TABLE o (v STRING) WITH ('connector' = 'blackhole')");
    tables.executeSql("INSERT INTO o SELECT * FROM s");
  }
}
