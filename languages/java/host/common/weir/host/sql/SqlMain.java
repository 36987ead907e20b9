package weir.host.sql;

import java.io.File;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import weir.host.bridge.Endpoint;

/** The main class of a SQL script that runs on Flink's planner. */
public final class SqlMain {
  private SqlMain() {}

  /** The argument is the file that {@code cli/src/code/program/kinds/sql.rs} has written. */
  public static void main(String[] arguments) throws IOException {
    JsonNode script = new ObjectMapper().readTree(new File(arguments[0]));
    List<Statement> statements = new ArrayList<>();
    script.path("statements").forEach(node -> statements.add(Statement.of(node)));
    Results results =
        script.hasNonNull("output")
            ? new Results(new Endpoint(script.get("output").asLong()))
            : null;
    new Script(statements, script.path("single_job").asBoolean(), results).run();
  }
}
