package weir.host.sql;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages.SqlScript;

/** The main class of a SQL script that runs on Flink's planner. */
public final class SqlMain {
  private SqlMain() {}

  /** The argument is the file that {@code cli/src/code/program/kinds/sql.rs} has written. */
  public static void main(String[] arguments) throws IOException {
    SqlScript script = new SqlScript(Files.readAllBytes(Path.of(arguments[0])));
    List<Statement> statements = script.statements().stream().map(Statement::of).toList();
    Results results = script.outputHandle().map(Endpoint::new).map(Results::new).orElse(null);
    new Script(statements, script.singleJob(), results).run();
  }
}
