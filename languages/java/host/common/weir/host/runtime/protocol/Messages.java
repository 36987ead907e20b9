// Generated from taskmanager/src/runtime/hosted/protocol.rs, which describes the messages. Do not edit.
package weir.host.runtime.protocol;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import weir.host.bridge.Frame;

/** The messages between a task manager and this JVM. */
public final class Messages {
  private Messages() {}

  /** A message to the task manager. */
  public abstract static class Outgoing {
    final ObjectNode json;

    Outgoing(String type) { json = Frame.header(type); }

    public ObjectNode json() { return json; }
  }

  public sealed interface ToRuntime {
    static ToRuntime of(JsonNode json) {
      return switch (json.get("type").asText()) {
        case "open" -> new Open(json);
        default -> throw new IllegalStateException("Unknown message " + json.get("type"));
      };
    }
    record Open(JsonNode json) implements ToRuntime {
      public long attempt() { return json.get("attempt").asLong(); }
      public long checkpointIntervalMs() { return json.get("checkpoint_interval_ms").asLong(); }
      public boolean checkpointing() { return json.get("checkpointing").asBoolean(); }
      public long endpoint() { return json.get("endpoint").asLong(); }
      public List<LocalFile> files() { return Json.list(json.get("files"), node -> new LocalFile(node)); }
      public Optional<FlinkSavepoint> flinkSavepoint() { return Json.optional(json.get("flink_savepoint"), node -> new FlinkSavepoint(node)); }
      public Optional<String> jarTables() { return Json.optional(json.get("jar_tables"), node -> node.asText()); }
      public List<String> jars() { return Json.list(json.get("jars"), node -> node.asText()); }
      public String jobId() { return json.get("job_id").asText(); }
      public String jobName() { return json.get("job_name").asText(); }
      public long operatorMemoryBytes() { return json.get("operator_memory_bytes").asLong(); }
      public Optional<String> plan() { return Json.optional(json.get("plan"), node -> node.asText()); }
      public String propertiesJson() { return json.get("properties_json").asText(); }
      public Optional<String> pythonExecutable() { return Json.optional(json.get("python_executable"), node -> node.asText()); }
      public Optional<Long> restoredCheckpoint() { return Json.optional(json.get("restored_checkpoint"), node -> node.asLong()); }
      public Optional<String> restoredFlinkVersion() { return Json.optional(json.get("restored_flink_version"), node -> node.asText()); }
      public boolean restoredIsCommitted() { return json.get("restored_is_committed").asBoolean(); }
      public S3 s3() { return new S3(json.get("s3")); }
      public List<Integer> slots() { return Json.list(json.get("slots"), node -> node.asInt()); }
      public long stateCacheBytes() { return json.get("state_cache_bytes").asLong(); }
      public List<Subtask> subtasks() { return Json.list(json.get("subtasks"), node -> new Subtask(node)); }
      public int taskManager() { return json.get("task_manager").asInt(); }
      public String tempDir() { return json.get("temp_dir").asText(); }
      public List<Vertex> vertices() { return Json.list(json.get("vertices"), node -> new Vertex(node)); }
    }
  }

  public sealed interface ToAttempt {
    static ToAttempt of(JsonNode json) {
      return switch (json.get("type").asText()) {
        case "trigger" -> new Trigger(json);
        case "completed" -> new Completed(json);
        case "aborted" -> new Aborted(json);
        case "message" -> new Message(json);
        case "request" -> new Request(json);
        case "close" -> new Close(json);
        default -> throw new IllegalStateException("Unknown message " + json.get("type"));
      };
    }
    record Trigger(JsonNode json) implements ToAttempt {
      public long checkpoint() { return json.get("checkpoint").asLong(); }
      public boolean drain() { return json.get("drain").asBoolean(); }
      public boolean savepoint() { return json.get("savepoint").asBoolean(); }
      public boolean stop() { return json.get("stop").asBoolean(); }
      public long timestampMs() { return json.get("timestamp_ms").asLong(); }
    }
    record Completed(JsonNode json) implements ToAttempt {
      public long checkpoint() { return json.get("checkpoint").asLong(); }
    }
    record Aborted(JsonNode json) implements ToAttempt {
      public long checkpoint() { return json.get("checkpoint").asLong(); }
    }
    record Message(JsonNode json) implements ToAttempt {
      public int from() { return json.get("from").asInt(); }
    }
    record Request(JsonNode json) implements ToAttempt {
      public long id() { return json.get("id").asLong(); }
    }
    record Close(JsonNode json) implements ToAttempt {
      public boolean finished() { return json.get("finished").asBoolean(); }
    }
  }

  public sealed interface ToSubtask {
    static ToSubtask of(JsonNode json) {
      return switch (json.get("type").asText()) {
        case "trigger" -> new Trigger(json);
        case "input_available" -> new InputAvailable(json);
        case "output_available" -> new OutputAvailable(json);
        case "completed" -> new Completed(json);
        case "aborted" -> new Aborted(json);
        case "finish" -> new Finish(json);
        case "cancel" -> new Cancel(json);
        default -> throw new IllegalStateException("Unknown message " + json.get("type"));
      };
    }
    record Trigger(JsonNode json) implements ToSubtask {
      public long checkpoint() { return json.get("checkpoint").asLong(); }
      public boolean drain() { return json.get("drain").asBoolean(); }
      public boolean savepoint() { return json.get("savepoint").asBoolean(); }
      public boolean stop() { return json.get("stop").asBoolean(); }
      public long timestampMs() { return json.get("timestamp_ms").asLong(); }
    }
    record InputAvailable(JsonNode json) implements ToSubtask {
    }
    record OutputAvailable(JsonNode json) implements ToSubtask {
    }
    record Completed(JsonNode json) implements ToSubtask {
      public long checkpoint() { return json.get("checkpoint").asLong(); }
    }
    record Aborted(JsonNode json) implements ToSubtask {
      public long checkpoint() { return json.get("checkpoint").asLong(); }
    }
    record Finish(JsonNode json) implements ToSubtask {
    }
    record Cancel(JsonNode json) implements ToSubtask {
    }
  }

  public interface FromAttempt {
    final class Send extends Outgoing {
      public Send(int to) { super("send"); json.put("to", to); }
    }
    final class Reply extends Outgoing {
      public Reply(long id) { super("reply"); json.put("id", id); }
      public Reply error(String error) { json.put("error", error); return this; }
    }
    final class RestoredState extends Outgoing {
      public RestoredState(String operator, int subtask) { super("restored_state"); json.put("operator", operator); json.put("subtask", subtask); }
    }
    final class Decline extends Outgoing {
      public Decline(long checkpoint, String reason) { super("decline"); json.put("checkpoint", checkpoint); json.put("reason", reason); }
    }
    final class Failed extends Outgoing {
      public Failed(String error) { super("failed"); json.put("error", error); }
      public Failed fatal(boolean fatal) { json.put("fatal", fatal); return this; }
      public Failed operator(String operator) { json.put("operator", operator); return this; }
    }
    final class Closed extends Outgoing {
      public Closed() { super("closed"); }
    }
  }

  public interface FromSubtask {
    final class Running extends Outgoing {
      public Running() { super("running"); }
    }
    final class EndOfData extends Outgoing {
      public EndOfData() { super("end_of_data"); }
    }
    final class DescribeCheckpoint extends Outgoing {
      public DescribeCheckpoint(long checkpoint) { super("describe_checkpoint"); json.put("checkpoint", checkpoint); }
    }
    final class RestoredState extends Outgoing {
      public RestoredState(String operator, int subtask) { super("restored_state"); json.put("operator", operator); json.put("subtask", subtask); }
    }
    final class Acknowledge extends Outgoing {
      public Acknowledge(long checkpoint, List<String> operators) { super("acknowledge"); json.put("checkpoint", checkpoint); operators.forEach(json.putArray("operators")::add); }
      public Acknowledge closed(boolean closed) { json.put("closed", closed); return this; }
      public Acknowledge finished(boolean finished) { json.put("finished", finished); return this; }
      public Acknowledge syncMs(long syncMs) { json.put("sync_ms", syncMs); return this; }
    }
    final class Decline extends Outgoing {
      public Decline(long checkpoint, String reason) { super("decline"); json.put("checkpoint", checkpoint); json.put("reason", reason); }
    }
    final class Committed extends Outgoing {
      public Committed(long checkpoint) { super("committed"); json.put("checkpoint", checkpoint); }
    }
    final class Metrics extends Outgoing {
      public Metrics() { super("metrics"); }
      public Metrics backpressuredMs(long backpressuredMs) { json.put("backpressured_ms", backpressuredMs); return this; }
      public Metrics behindMs(long behindMs) { json.put("behind_ms", behindMs); return this; }
      public Metrics busyMs(long busyMs) { json.put("busy_ms", busyMs); return this; }
      public Metrics idleMs(long idleMs) { json.put("idle_ms", idleMs); return this; }
      public Metrics memoryBytes(long memoryBytes) { json.put("memory_bytes", memoryBytes); return this; }
      public Metrics pendingRecords(long pendingRecords) { json.put("pending_records", pendingRecords); return this; }
      public Metrics recordsIn(long recordsIn) { json.put("records_in", recordsIn); return this; }
      public Metrics recordsOut(long recordsOut) { json.put("records_out", recordsOut); return this; }
      public Metrics retainedLogBytes(Map<String, Long> retainedLogBytes) { retainedLogBytes.forEach(json.putObject("retained_log_bytes")::put); return this; }
      public Metrics splits(int splits) { json.put("splits", splits); return this; }
      public Metrics watermarkMs(long watermarkMs) { json.put("watermark_ms", watermarkMs); return this; }
    }
    final class Failed extends Outgoing {
      public Failed(String error) { super("failed"); json.put("error", error); }
      public Failed fatal(boolean fatal) { json.put("fatal", fatal); return this; }
      public Failed operator(String operator) { json.put("operator", operator); return this; }
    }
    final class Closed extends Outgoing {
      public Closed() { super("closed"); }
    }
  }

  public record Checkpoint(JsonNode json) {
    public long checkpoint() { return json.get("checkpoint").asLong(); }
    public boolean drain() { return json.get("drain").asBoolean(); }
    public boolean savepoint() { return json.get("savepoint").asBoolean(); }
    public boolean stop() { return json.get("stop").asBoolean(); }
    public long timestampMs() { return json.get("timestamp_ms").asLong(); }
  }

  public record FlinkSavepoint(JsonNode json) {
    public boolean allowNonRestoredState() { return json.get("allow_non_restored_state").asBoolean(); }
    public String path() { return json.get("path").asText(); }
  }

  public record LocalFile(JsonNode json) {
    public String name() { return json.get("name").asText(); }
    public String path() { return json.get("path").asText(); }
    public String sha256() { return json.get("sha256").asText(); }
  }

  public record S3(JsonNode json) {
    public Optional<String> accessKeyId() { return Json.optional(json.get("access_key_id"), node -> node.asText()); }
    public Optional<String> endpoint() { return Json.optional(json.get("endpoint"), node -> node.asText()); }
    public Optional<String> region() { return Json.optional(json.get("region"), node -> node.asText()); }
    public Optional<String> secretAccessKey() { return Json.optional(json.get("secret_access_key"), node -> node.asText()); }
  }

  public record Subtask(JsonNode json) {
    public long channels() { return json.get("channels").asLong(); }
    public long endpoint() { return json.get("endpoint").asLong(); }
    public int index() { return json.get("index").asInt(); }
    public List<InputChannel> inputs() { return Json.list(json.get("inputs"), node -> new InputChannel(node)); }
    public List<Integer> outputs() { return Json.list(json.get("outputs"), node -> node.asInt()); }
    public Map<String, Long> stores() { return Json.map(json.get("stores"), node -> node.asLong()); }
    public int vertex() { return json.get("vertex").asInt(); }
  }

  public record InputChannel(JsonNode json) {
    public int input() { return json.get("input").asInt(); }
    public int source() { return json.get("source").asInt(); }
  }

  public record Vertex(JsonNode json) {
    public String flinkId() { return json.get("flink_id").asText(); }
    public int id() { return json.get("id").asInt(); }
    public int maxParallelism() { return json.get("max_parallelism").asInt(); }
    public List<Operator> operators() { return Json.list(json.get("operators"), node -> new Operator(node)); }
    public int parallelism() { return json.get("parallelism").asInt(); }
  }

  public record Operator(JsonNode json) {
    public String id() { return json.get("id").asText(); }
    public List<Integer> restoredClosed() { return Json.list(json.get("restored_closed"), node -> node.asInt()); }
    public List<Integer> restoredFinished() { return Json.list(json.get("restored_finished"), node -> node.asInt()); }
    public int restoredParallelism() { return json.get("restored_parallelism").asInt(); }
  }
}
