package weir.host.state;

import org.apache.flink.runtime.checkpoint.OperatorState;

/** Names the operators of a savepoint with what Flink 2.3 stores about them. */
final class SavepointOperators {
  private SavepointOperators() {}

  static String describe(OperatorState operator) {
    String name = operator.getOperatorName().map(text -> " '" + text + "'").orElse("");
    String id =
        operator.getOperatorUid().map(uid -> "uid " + uid).orElse("ID " + operator.getOperatorID());
    return "operator" + name + " with " + id;
  }
}
