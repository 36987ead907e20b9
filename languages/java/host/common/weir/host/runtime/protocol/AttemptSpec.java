package weir.host.runtime.protocol;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.StreamSupport;
import org.apache.flink.runtime.jobgraph.JobVertexID;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import weir.host.bridge.Channels;
import weir.host.bridge.Endpoint;
import weir.host.bridge.KeyValueStore;
import weir.host.bridge.NativeStore;

/**
 * The part of an attempt that runs in this JVM. See {@code OpenAttempt} in the task manager's
 * {@code hosted/protocol.rs}, which defines all messages of this package.
 */
public record AttemptSpec(JsonNode json) {
  /** A vertex at the parallelism of this attempt, which may differ from that of the plan. */
  public record Vertex(
      int id, JobVertexID flinkId, int parallelism, int maxParallelism, List<Operator> operators) {}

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

  public Endpoint endpoint() {
    return new Endpoint(json.get("endpoint").asLong());
  }

  public String jobId() {
    return json.get("job_id").asText();
  }

  public String jobName() {
    return json.get("job_name").asText();
  }

  /** Counts from 0, as in Flink. */
  public int attemptNumber() {
    return json.get("attempt").asInt() - 1;
  }

  public Path plan() {
    return Path.of(json.get("plan").asText());
  }

  public List<Path> jars() {
    return list(json.get("jars"), jar -> Path.of(jar.asText()));
  }

  /** The job's other artifacts, by their SHA-256 hashes. */
  public Map<String, Path> files() {
    Map<String, Path> files = new HashMap<>();
    for (JsonNode file : json.get("files")) {
      files.put(file.get("sha256").asText(), Path.of(file.get("path").asText()));
    }
    return files;
  }

  public String propertiesJson() {
    return json.get("properties_json").asText();
  }

  public Optional<String> pythonExecutable() {
    return text(json.path("python_executable"));
  }

  /** Whether a final checkpoint follows the end of the data. */
  public boolean checkpointing() {
    return json.get("checkpointing").asBoolean();
  }

  public boolean periodicCheckpoints() {
    return json.get("periodic_checkpoints").asBoolean();
  }

  public Optional<Long> restoredCheckpoint() {
    return text(json.path("restored_checkpoint")).map(Long::valueOf);
  }

  public Optional<String> restoredFlinkVersion() {
    return text(json.path("restored_flink_version"));
  }

  public Optional<String> flinkSavepoint() {
    return text(json.path("flink_savepoint").path("path"));
  }

  public boolean allowNonRestoredState() {
    return json.path("flink_savepoint").path("allow_non_restored_state").asBoolean();
  }

  /** This JVM's index among those of the attempt. */
  public int jvm() {
    return json.get("task_manager").asInt();
  }

  /** For each subtask index, the JVM that runs it. */
  public List<Integer> slots() {
    return list(json.get("slots"), JsonNode::asInt);
  }

  /** One of Weir's {@code s3} settings. */
  public Optional<String> s3(String key) {
    return text(json.path("s3").path(key));
  }

  public long stateCacheBytes() {
    return json.get("state_cache_bytes").asLong();
  }

  public long operatorMemoryBytes() {
    return json.get("operator_memory_bytes").asLong();
  }

  public Path tempDir() {
    return Path.of(json.get("temp_dir").asText());
  }

  public List<Vertex> vertices() {
    return list(json.get("vertices"), AttemptSpec::vertex);
  }

  public List<Subtask> subtasks() {
    return list(json.get("subtasks"), AttemptSpec::subtask);
  }

  /** Leaves out the credentials. */
  @Override
  public String toString() {
    return "attempt " + attemptNumber() + " of job " + jobId();
  }

  private static Vertex vertex(JsonNode vertex) {
    return new Vertex(
        vertex.get("id").asInt(),
        JobVertexID.fromHexString(vertex.get("flink_id").asText()),
        vertex.get("parallelism").asInt(),
        vertex.get("max_parallelism").asInt(),
        list(vertex.get("operators"), AttemptSpec::operator));
  }

  private static Operator operator(JsonNode operator) {
    return new Operator(
        operatorId(operator.get("id").asText()),
        operator.get("restored_parallelism").asInt(),
        Set.copyOf(list(operator.get("restored_finished"), JsonNode::asInt)),
        Set.copyOf(list(operator.get("restored_closed"), JsonNode::asInt)));
  }

  private static Subtask subtask(JsonNode subtask) {
    Map<OperatorID, KeyValueStore> stores = new HashMap<>();
    JsonNode handles = subtask.get("stores");
    handles
        .fieldNames()
        .forEachRemaining(
            id -> stores.put(operatorId(id), new NativeStore(handles.get(id).asLong())));
    return new Subtask(
        subtask.get("vertex").asInt(),
        subtask.get("index").asInt(),
        new Endpoint(subtask.get("endpoint").asLong()),
        new Channels(subtask.get("channels").asLong()),
        stores,
        list(subtask.get("inputs"), channel -> channel.get("input").asInt()),
        list(subtask.get("outputs"), JsonNode::asInt));
  }

  private static OperatorID operatorId(String hex) {
    return new OperatorID(HexFormat.of().parseHex(hex));
  }

  private static Optional<String> text(JsonNode value) {
    return value.isNull() || value.isMissingNode() ? Optional.empty() : Optional.of(value.asText());
  }

  private static <T> List<T> list(JsonNode array, Function<JsonNode, T> element) {
    return StreamSupport.stream(array.spliterator(), false).map(element).toList();
  }
}
