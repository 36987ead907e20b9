package weir.host.sql;

import java.util.ArrayList;
import java.util.List;
import org.apache.flink.table.api.ResultKind;
import org.apache.flink.table.api.internal.TableResultInternal;
import org.apache.flink.table.operations.BeginStatementSetOperation;
import org.apache.flink.table.operations.EndStatementSetOperation;
import org.apache.flink.table.operations.ExplainOperation;
import org.apache.flink.table.operations.ModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.QueryOperation;
import org.apache.flink.table.operations.StatementSetOperation;
import org.apache.flink.table.operations.command.DescribeJobOperation;
import org.apache.flink.table.operations.command.ResetOperation;
import org.apache.flink.table.operations.command.SetOperation;
import org.apache.flink.table.operations.command.ShowJobsOperation;
import org.apache.flink.table.operations.command.StopJobOperation;
import weir.host.client.WeirException;

/** Executes the statements of a script in order, as Flink's SQL client does. */
final class Script {
  private final List<Statement> statements;
  private final boolean singleJob;
  private final Results results;
  private final Tables tables;

  /** The INSERT statements of an open statement set, or all of an application. */
  private final List<ModifyOperation> inserts = new ArrayList<>();

  private Statement firstInsert;
  private Statement openSet;
  private Statement lateSetting;
  private boolean hasRunJob;

  /**
   * @param singleJob all INSERT statements run as one job, at the end
   * @param results null if nobody reads them
   */
  Script(List<Statement> statements, boolean singleJob, Results results) {
    this.statements = statements;
    this.singleJob = singleJob;
    this.results = results;
    this.tables = new Tables(statements);
  }

  void run() {
    for (Statement statement : statements) {
      Errors.locate(statement, () -> execute(statement));
    }
    if (openSet != null) {
      throw openSet.error("the statement set has no END");
    }
    if (!inserts.isEmpty()) {
      Errors.locate(firstInsert, this::submit);
    }
    if (!hasRunJob && results == null) {
      throw new WeirException("the script has no INSERT or STATEMENT SET to run");
    }
  }

  private void execute(Statement statement) throws Exception {
    if (statement.key() != null) {
      configure(statement, () -> tables.set(statement.key(), statement.value(), hasRunJob));
      return;
    }
    Operation operation = tables.parse(statement);
    if (operation instanceof ModifyOperation insert) {
      add(statement, List.of(insert));
    } else if (operation instanceof EndStatementSetOperation && openSet != null) {
      openSet = null;
      add(statement, List.of());
    } else if (openSet != null) {
      throw new WeirException("a statement set can contain only INSERT statements");
    } else if (operation instanceof StatementSetOperation set) {
      add(statement, set.getOperations());
    } else if (operation instanceof BeginStatementSetOperation) {
      openSet = statement;
    } else if (operation instanceof ResetOperation reset) {
      configure(statement, () -> tables.reset(reset.getKey().orElse(null)));
    } else if (operation instanceof ShowJobsOperation
        || operation instanceof DescribeJobOperation
        || operation instanceof StopJobOperation) {
      throw new WeirException(
          "SHOW JOBS, DESCRIBE JOB and STOP JOB are not supported in a script that runs on Flink's"
              + " planner; run them in a separate command");
    } else {
      show(operation);
    }
  }

  /** The job of an application has the settings of its first INSERT. */
  private void configure(Statement statement, Runnable change) {
    if (inserts.isEmpty()) {
      change.run();
    } else if (lateSetting == null) {
      lateSetting = statement;
    }
  }

  private void add(Statement statement, List<ModifyOperation> operations) throws Exception {
    if (lateSetting != null) {
      throw new WeirException(
          "line %d changes a setting between INSERT statements that run as one job; set it before the first INSERT"
              .formatted(lateSetting.line()));
    }
    if (inserts.isEmpty()) {
      firstInsert = statement;
    }
    inserts.addAll(operations);
    if (!singleJob && openSet == null && !inserts.isEmpty()) {
      submit();
    }
  }

  private void submit() throws Exception {
    TableResultInternal result = tables.insert(List.copyOf(inserts));
    inserts.clear();
    hasRunJob = true;
    // In `weir sql`, the next statement sees what a bounded job has written.
    if (results != null && tables.lastJobIsBounded() && !tables.isDetached()) {
      result.await();
    }
  }

  private void show(Operation operation) throws Exception {
    if (operation instanceof QueryOperation query) {
      if (results == null) {
        throw new WeirException("cannot submit a SELECT without a sink; use INSERT INTO");
      }
      TableResultInternal result = tables.query(query);
      hasRunJob = true;
      results.query(result, tables.lastJobIsBounded());
      return;
    }
    if (operation instanceof SetOperation) {
      if (results != null) {
        results.settings(tables.settings());
      }
      return;
    }
    TableResultInternal result = tables.execute(operation);
    hasRunJob |= result.getJobClient().isPresent();
    if (results == null || result.getResultKind() != ResultKind.SUCCESS_WITH_CONTENT) {
      return;
    }
    if (operation instanceof ExplainOperation) {
      results.plan(result);
    } else {
      results.table(result);
    }
  }
}
