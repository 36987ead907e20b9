package weir.host.runtime.coordination;

import java.io.Serializable;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.operators.coordination.CoordinationRequest;

/** A question to another JVM. All but {@link Accumulators} are for the {@link Master}. */
public sealed interface Query extends Serializable {
  /** Answered once the input and output formats are initialized. */
  record AwaitFormats() implements Query {}

  /** Tells that a subtask with an input or output format has closed. */
  record FormatClosed(boolean reachedEnd) implements Query {}

  /** Tells that a subtask of a BATCH job has processed all its input. */
  record Ended() implements Query {}

  /** Answered once all subtasks of a BATCH job have ended. */
  record AwaitEnd() implements Query {}

  /** Answered with an input split, or with null if none is left. */
  record NextSplit(int vertex, int subtask) implements Query {}

  /** Answered with the aggregate's new result. */
  record UpdateAggregate(String name, Object value, AggregateFunction<?, ?, ?> function)
      implements Query {}

  /** Answered with the coordinator's response. */
  record Coordinate(OperatorID operator, CoordinationRequest request) implements Query {}

  /** Answered with a list of the serialized accumulators of the JVM's subtasks. */
  record Accumulators() implements Query {}
}
