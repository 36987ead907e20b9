package weir.host.state;

import org.apache.flink.runtime.checkpoint.OperatorState;

/** Names the operators of a savepoint with what Flink 1.20 stores about them. */
final class SavepointOperators {
  private SavepointOperators() {}

  static String describe(OperatorState operator) {
    return "operator with ID " + operator.getOperatorID();
  }
}
