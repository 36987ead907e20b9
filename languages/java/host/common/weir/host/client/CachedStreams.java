package weir.host.client;

import java.io.IOException;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.streaming.api.graph.StreamEdge;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.ChainingStrategy;
import org.apache.flink.streaming.api.operators.SimpleOperatorFactory;
import org.apache.flink.util.AbstractID;
import weir.host.runtime.CacheCheck;

/** Passes the checksum of each cached stream from the job that computed it to later ones. */
final class CachedStreams {
  static final String ACCUMULATOR_PREFIX = "weir.internal.cache.";

  private final Map<String, List<AbstractJobClient>> producers = new HashMap<>();
  private final Map<String, Long> checksums = new HashMap<>();

  /** Replaces Flink's placeholders behind the cached streams. Returns the streams' names. */
  synchronized List<String> addChecks(StreamGraph graph) throws IOException {
    List<String> names = new ArrayList<>();
    for (StreamNode node : graph.getStreamNodes()) {
      for (StreamEdge edge : node.getInEdges()) {
        if (edge.getIntermediateDatasetIdToProduce() != null) {
          String name = name(edge.getIntermediateDatasetIdToProduce());
          replaceOperator(node, new CacheCheck<>(name, checksum(name)));
          names.add(name);
        }
      }
    }
    return names;
  }

  synchronized void submitted(List<String> names, AbstractJobClient job) {
    for (String name : names) {
      if (!checksums.containsKey(name)) {
        producers.computeIfAbsent(name, absent -> new ArrayList<>()).add(job);
      }
    }
  }

  synchronized void invalidate(AbstractID stream) {
    producers.remove(name(stream));
    checksums.remove(name(stream));
  }

  /** Returns null if no producer has finished. Flink then computes the stream again too. */
  private Long checksum(String name) throws IOException {
    for (AbstractJobClient job : producers.getOrDefault(name, List.of())) {
      if (job.finalAccumulator(name) instanceof Long checksum) {
        checksums.put(name, checksum);
        producers.remove(name);
        break;
      }
    }
    return checksums.get(name);
  }

  private static String name(AbstractID stream) {
    return ACCUMULATOR_PREFIX + stream.toHexString();
  }

  private static void replaceOperator(StreamNode node, CacheCheck<?> check) {
    SimpleOperatorFactory<?> factory = SimpleOperatorFactory.of(check);
    factory.setChainingStrategy(ChainingStrategy.HEAD);
    try {
      // Flink 1.20 has no setter.
      Field field = StreamNode.class.getDeclaredField("operatorFactory");
      field.setAccessible(true);
      field.set(node, factory);
    } catch (ReflectiveOperationException cause) {
      throw new IllegalStateException("Could not add the check of a cached stream.", cause);
    }
  }
}
