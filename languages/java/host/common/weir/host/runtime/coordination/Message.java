package weir.host.runtime.coordination;

import java.io.Serializable;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.operators.coordination.OperatorEvent;
import org.apache.flink.util.SerializedThrowable;
import org.apache.flink.util.SerializedValue;

/** What the JVMs of an attempt send to each other. Messages between two JVMs stay in order. */
public sealed interface Message extends Serializable {
  /** From a coordinator to one instance of its operator. */
  sealed interface ToOperator extends Message {
    int vertex();

    int subtask();

    OperatorID operator();
  }

  /** An event of a coordinator. */
  record Event(int vertex, int subtask, OperatorID operator, SerializedValue<OperatorEvent> event)
      implements ToOperator {}

  /**
   * Separates the events that a coordinator sent before its snapshot from those after it.
   *
   * @param state the coordinator's snapshot for subtask 0, which stores it, and otherwise null
   */
  record Marker(int vertex, int subtask, OperatorID operator, long checkpoint, byte[] state)
      implements ToOperator {}

  /** An event of an operator. */
  record ToCoordinator(OperatorID operator, int subtask, SerializedValue<OperatorEvent> event)
      implements Message {}

  /** Answered by the {@link Response} with the same ID. */
  record Request(long id, Query query) implements Message {}

  /** Has a value unless it has a failure. */
  record Response(long id, Object value, SerializedThrowable failure) implements Message {}
}
