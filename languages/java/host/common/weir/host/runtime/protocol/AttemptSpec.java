package weir.host.runtime.protocol;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.runtime.jobgraph.OperatorID;
import weir.host.bridge.Channels;
import weir.host.bridge.Endpoint;
import weir.host.bridge.KeyValueStore;
import weir.host.bridge.Messages;
import weir.host.bridge.NativeStore;

/** The part of an attempt that runs in this JVM. */
public final class AttemptSpec extends Messages.OpenAttempt {
  /** An operator, and what the restored snapshot has of it. */
  public record Operator(
      OperatorID id,
      int restoredParallelism,
      Set<Integer> restoredFinished,
      Set<Integer> restoredClosed) {}

  /**
   * A subtask in this JVM.
   *
   * @param inputs for each input channel, the position of its edge among the vertex's inputs
   * @param outputs for each output, the number of its channels
   */
  public record Subtask(
      int vertex,
      int index,
      Endpoint endpoint,
      Channels channels,
      Map<OperatorID, KeyValueStore> stores,
      List<Integer> inputs,
      List<Integer> outputs) {}

  public AttemptSpec(byte[] message) {
    super(message);
  }

  public Endpoint endpoint() {
    return new Endpoint(endpointHandle());
  }

  /** Counts from 0, as in Flink. */
  public int attemptNumber() {
    return Math.toIntExact(attempt() - 1);
  }

  /** Whether the job also has native vertices. It then has {@link #jarTables} and no plan. */
  public boolean isMixed() {
    return planPath().isEmpty();
  }

  public List<Path> jars() {
    return jarPaths().stream().map(Path::of).toList();
  }

  public boolean periodicCheckpoints() {
    return checkpointIntervalMs() > 0;
  }

  public Path tempDir() {
    return Path.of(tempPath());
  }

  public List<Subtask> subtasks() {
    return localSubtasks().stream().map(AttemptSpec::subtask).toList();
  }

  @Override
  public String toString() {
    return "attempt " + attemptNumber() + " of job " + jobId();
  }

  public static Operator operator(Messages.AttemptOperator operator) {
    return new Operator(
        operatorId(operator.id()),
        operator.restoredParallelism(),
        Set.copyOf(operator.restoredFinished()),
        Set.copyOf(operator.restoredClosed()));
  }

  private static Subtask subtask(Messages.AttemptSubtask subtask) {
    Map<OperatorID, KeyValueStore> stores = new HashMap<>();
    subtask
        .storeHandles()
        .forEach((id, handle) -> stores.put(operatorId(id), new NativeStore(handle)));
    return new Subtask(
        subtask.vertex(),
        subtask.index(),
        new Endpoint(subtask.endpointHandle()),
        new Channels(subtask.channelsHandle()),
        stores,
        subtask.inputs(),
        subtask.outputs());
  }

  private static OperatorID operatorId(String hex) {
    return new OperatorID(HexFormat.of().parseHex(hex));
  }
}
