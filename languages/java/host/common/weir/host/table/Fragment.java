package weir.host.table;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertexID;
import org.apache.flink.streaming.api.graph.StreamEdge;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.runtime.partitioner.RebalancePartitioner;
import org.apache.flink.table.runtime.typeutils.RowDataSerializer;
import org.apache.flink.util.InstantiationUtil;
import weir.host.bridge.Messages.Changes;
import weir.host.bridge.Messages.HostedOperator;
import weir.host.bridge.Messages.JarEdge;
import weir.host.bridge.Messages.JarOperator;
import weir.host.bridge.Messages.JarTableDescription;
import weir.host.bridge.Messages.JarVertex;
import weir.host.bridge.Messages.JobDescription;
import weir.host.bridge.Messages.PlannedOperator;
import weir.host.bridge.Messages.PlannedVertex;
import weir.host.client.GraphDescription;
import weir.host.client.GraphPreparation;
import weir.host.library.NeedsFlink;
import weir.host.runtime.Unsupported;

/** The vertices of one table, for Flink's runtime and as Weir's job graph has them. */
record Fragment(JobGraph graph, JarTableDescription description) {
  static Fragment of(JarTable table, Topology topology, String uid, ClassLoader loader)
      throws IOException, ClassNotFoundException {
    StreamGraph streams = topology.graph();
    if (topology.changes() != Changes.CHANGES_INSERTS && (table.hasUpdates() || !table.isSink())) {
      refuseReordering(table, streams);
    }
    GraphPreparation.prepare(streams);
    OperatorKeys.assign(streams, loader);
    Map<Integer, StreamNode> nodes = new HashMap<>();
    streams.getStreamNodes().forEach(node -> nodes.put(node.getId(), node));
    JobGraph graph = streams.getJobGraph(loader, null);
    Unsupported.check(graph, loader);
    if (!graph.getUserArtifacts().isEmpty()) {
      throw new NeedsFlink("the connector of table '" + table.name() + "' uses cached files");
    }
    JobDescription job = new GraphDescription(graph, nodes, loader).describe();
    JarTableDescription description = describe(table, topology, job);
    graph = withIds(graph, job, uid, loader);
    // Flink's names, which appear in logs, can contain option values.
    for (JarVertex vertex : description.vertices()) {
      byte[] id = OperatorKeys.id(uid, vertex.operators().get(0).key());
      graph.findVertexByID(new JobVertexID(id)).setName(vertex.name());
    }
    return new Fragment(graph, description);
  }

  private static void refuseReordering(JarTable table, StreamGraph graph) {
    for (StreamNode node : graph.getStreamNodes()) {
      for (StreamEdge edge : node.getOutEdges()) {
        if (node.getTypeSerializerOut() instanceof RowDataSerializer
            && edge.getPartitioner() instanceof RebalancePartitioner
            && graph.getTargetVertex(edge).getParallelism() > 1) {
          throw new NeedsFlink(
              ("the connector of table '%s' would spread the updates of a row over its subtasks,"
                      + " which reorders them; remove the table's own parallelism")
                  .formatted(table.name()));
        }
      }
    }
  }

  /**
   * Flink cannot be given an operator's ID, and keeps it in nested serialized values. So its hashes
   * are replaced in the bytes, where 128 bits cannot match anything else.
   */
  private static JobGraph withIds(
      JobGraph graph, JobDescription job, String uid, ClassLoader loader)
      throws IOException, ClassNotFoundException {
    String bytes = latin1(InstantiationUtil.serializeObject(graph));
    for (PlannedVertex vertex : job.vertices()) {
      for (PlannedOperator operator : vertex.operators()) {
        byte[] hash = HexFormat.of().parseHex(operator.id());
        bytes = bytes.replace(latin1(hash), latin1(OperatorKeys.id(uid, key(operator))));
      }
    }
    return InstantiationUtil.deserializeObject(bytes.getBytes(StandardCharsets.ISO_8859_1), loader);
  }

  private static String latin1(byte[] bytes) {
    return new String(bytes, StandardCharsets.ISO_8859_1);
  }

  private static JarTableDescription describe(
      JarTable table, Topology topology, JobDescription job) {
    List<PlannedVertex> vertices = job.vertices();
    // Flink's positions, in the order of the description. A sink can have sources of its own.
    List<Integer> order = new ArrayList<>();
    for (int position = 0; position < vertices.size(); position++) {
      String head = key(vertices.get(position).operators().get(0));
      if (head.equals(BatchesToRows.class.getSimpleName())) {
        order.add(0, position);
      } else if (!head.equals(OperatorKeys.PLACEHOLDER)) {
        order.add(position);
      }
    }
    JarTableDescription description = new JarTableDescription();
    order.forEach(
        position -> description.addToVertices(describeVertex(table, vertices.get(position))));
    for (JarEdge edge : job.edges()) {
      int source = order.indexOf(edge.source());
      int target = order.indexOf(edge.target());
      if (source >= 0 && target >= 0) {
        description.addToEdges(edge.source(source).target(target));
      }
    }
    return description
        .changes(topology.changes())
        .bounded(topology.bounded())
        .mergedBy(topology.mergedBy());
  }

  private static JarVertex describeVertex(JarTable table, PlannedVertex vertex) {
    List<JarOperator> operators = new ArrayList<>();
    for (PlannedOperator operator : vertex.operators()) {
      String key = key(operator);
      if (operators.isEmpty() || !OperatorKeys.isPlannerStep(key)) {
        HostedOperator traits = operator.traits();
        operators.add(
            new JarOperator()
                .key(key)
                .name(key + "(" + table.name() + ")")
                .keyed(traits.keyed())
                .source(traits.source())
                .sink(traits.sink()));
      }
    }
    List<String> keys = operators.stream().map(JarOperator::key).toList();
    int parallelism = vertex.parallelism();
    return new JarVertex()
        .name(table.name() + ": " + String.join(" -> ", keys))
        .parallelism(parallelism == table.jobParallelism() ? 0 : parallelism)
        .maxParallelism(vertex.nonParallel() ? 1 : vertex.maxParallelism())
        .operators(operators);
  }

  private static String key(PlannedOperator operator) {
    return operator.traits().userUid();
  }
}
