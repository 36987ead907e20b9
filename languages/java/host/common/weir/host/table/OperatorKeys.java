package weir.host.table;

import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.StreamOperatorFactory;
import org.apache.flink.table.runtime.operators.CodeGenOperatorFactory;

/**
 * Identifies the operators of a table by their classes. Their names and their own UIDs can contain
 * columns, option values and random parts. Stored state depends on these keys.
 */
final class OperatorKeys {
  static final String PLACEHOLDER = "placeholder";

  private static final String PLANNER_STEP = "PlannerStep";
  private static final Set<String> PLANNER_STEPS =
      Set.of("WatermarkAssignerOperator", "StreamRecordTimestampInserter", "ConstraintEnforcer");
  private static final int ID_BYTES = 16;

  private OperatorKeys() {}

  /** Makes each operator's key its UID. */
  static void assign(StreamGraph graph, ClassLoader loader) {
    Map<Integer, String> kinds = new TreeMap<>();
    for (StreamNode node : graph.getStreamNodes()) {
      String kind = kind(node.getOperatorFactory(), loader);
      kinds.putIfAbsent(node.getId(), kind);
      if (kind.equals(RowsToBatches.class.getSimpleName())) {
        kinds.put(node.getOutEdges().get(0).getTargetId(), PLACEHOLDER);
      } else if (kind.equals(BatchesToRows.class.getSimpleName())) {
        kinds.put(node.getInEdges().get(0).getSourceId(), PLACEHOLDER);
      }
    }
    Map<String, Integer> counts = new HashMap<>();
    kinds.forEach((node, kind) -> {
      int count = counts.merge(kind, 1, Integer::sum);
      graph.setTransformationUID(node, count == 1 ? kind : kind + "-" + count);
    });
  }

  /** Whether it is one of the planner's stateless operators, which depend on the columns. */
  static boolean isPlannerStep(String key) {
    return key.split("-")[0].equals(PLANNER_STEP);
  }

  static byte[] id(String uid, String key) {
    return Arrays.copyOf(sha256((uid + "/" + key).getBytes(StandardCharsets.UTF_8)), ID_BYTES);
  }

  private static byte[] sha256(byte[] bytes) {
    try {
      return MessageDigest.getInstance("SHA-256").digest(bytes);
    } catch (NoSuchAlgorithmException cause) {
      throw new IllegalStateException(cause);
    }
  }

  private static String kind(StreamOperatorFactory<?> factory, ClassLoader loader) {
    if (factory instanceof CodeGenOperatorFactory) {
      return PLANNER_STEP;
    }
    String name = factory.getStreamOperatorClass(loader).getName();
    String kind = name.substring(name.lastIndexOf('.') + 1);
    return name.startsWith("org.apache.flink.table.runtime.") && PLANNER_STEPS.contains(kind)
        ? PLANNER_STEP
        : kind;
  }
}
