package weir.host.runtime;

import java.io.IOException;
import java.io.Serializable;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.accumulators.Accumulator;
import org.apache.flink.api.common.accumulators.AccumulatorHelper;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.operators.coordination.CoordinationRequest;
import org.apache.flink.runtime.operators.coordination.CoordinationResponse;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.OptionalFailure;

/** The bytes that a client and a job exchange through CallProgram and GetProgramResult. */
public final class ProgramCalls {
  /** A request to the coordinator of an operator. */
  public record Coordination(OperatorID operator, CoordinationRequest request)
      implements Serializable {}

  /** A request for the current accumulators of a running job. */
  public record CurrentAccumulators() implements Serializable {}

  private ProgramCalls() {}

  public static byte[] coordinationRequest(OperatorID operator, CoordinationRequest request)
      throws IOException {
    return InstantiationUtil.serializeObject(new Coordination(operator, request));
  }

  public static CoordinationResponse coordinationResponse(byte[] response, ClassLoader loader)
      throws IOException, ClassNotFoundException {
    return InstantiationUtil.deserializeObject(response, loader);
  }

  public static byte[] accumulatorsRequest() throws IOException {
    return InstantiationUtil.serializeObject(new CurrentAccumulators());
  }

  /** Merges the response to {@link #accumulatorsRequest}. */
  public static Map<String, OptionalFailure<Object>> accumulatorsResponse(
      byte[] response, ClassLoader loader) throws IOException, ClassNotFoundException {
    List<byte[]> parts = InstantiationUtil.deserializeObject(response, loader);
    return accumulators(parts, loader);
  }

  /** Merges the accumulators of a job's subtasks into what a JobExecutionResult takes. */
  public static Map<String, OptionalFailure<Object>> accumulators(
      List<byte[]> parts, ClassLoader loader) throws IOException, ClassNotFoundException {
    Map<String, OptionalFailure<Accumulator<?, ?>>> merged = new HashMap<>();
    for (byte[] part : parts) {
      Map<String, Accumulator<?, ?>> subtask = InstantiationUtil.deserializeObject(part, loader);
      try {
        AccumulatorHelper.mergeInto(merged, subtask);
      } catch (UnsupportedOperationException mismatch) {
        throw new IOException("Could not merge the job's accumulators.", mismatch);
      }
    }
    Map<String, OptionalFailure<Object>> values = new HashMap<>();
    merged.forEach((name, sum) -> values.put(name, value(sum)));
    return values;
  }

  private static OptionalFailure<Object> value(OptionalFailure<Accumulator<?, ?>> sum) {
    return sum.isFailure()
        ? OptionalFailure.ofFailure(sum.getFailureCause())
        : OptionalFailure.createFrom(() -> sum.getUnchecked().getLocalValue());
  }
}
