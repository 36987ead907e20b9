package weir.host.client;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.runtime.OperatorIDPair;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobType;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.InputFormatOperatorFactory;
import org.apache.flink.streaming.api.operators.SourceOperatorFactory;
import org.apache.flink.streaming.api.operators.StreamOperatorFactory;
import org.apache.flink.streaming.api.operators.UdfStreamOperatorFactory;
import org.apache.flink.streaming.api.operators.collect.CollectSinkOperatorFactory;
import org.apache.flink.streaming.runtime.operators.sink.SinkWriterOperatorFactory;
import weir.host.bridge.Messages;
import weir.host.bridge.Messages.HostedOperator;
import weir.host.bridge.Messages.JarEdge;
import weir.host.bridge.Messages.JobDescription;
import weir.host.bridge.Messages.PlannedOperator;
import weir.host.bridge.Messages.PlannedVertex;
import weir.host.cdc.CdcSource;
import weir.host.runtime.Plan;

/** Describes the vertices and edges of a job graph, as far as Weir needs to schedule them. */
public final class GraphDescription {
  private final JobGraph graph;
  private final Map<Integer, StreamNode> nodes;
  private final ClassLoader userCode;
  private final List<JobVertex> vertices;
  private final List<CdcSource> cdcSources = new ArrayList<>();
  private boolean bounded = true;
  private boolean collects;

  /** The nodes of the stream graph are optional. They add the operators' UIDs. */
  public GraphDescription(JobGraph graph, Map<Integer, StreamNode> nodes, ClassLoader userCode) {
    this.graph = graph;
    this.nodes = nodes;
    this.userCode = userCode;
    this.vertices = graph.getVerticesSortedTopologicallyFromSources();
  }

  public JobDescription describe() {
    JobDescription job = new JobDescription().name(graph.getName());
    for (JobVertex vertex : vertices) {
      job.addToVertices(describe(vertex));
      Plan.outputs(vertex).forEach(edge -> job.addToEdges(describe(edge)));
    }
    for (CdcSource source : cdcSources) {
      String slot = source.replicationSlot().orElse("");
      job.addToCdcSources(new Messages.CdcSource().table(source.name()).replicationSlot(slot));
    }
    bounded |= graph.getJobConfiguration().get(WeirEnvironment.BOUNDED);
    boolean batch = graph.getJobType() == JobType.BATCH;
    return job.batch(batch).bounded(batch || bounded).collects(collects);
  }

  private PlannedVertex describe(JobVertex vertex) {
    boolean nonParallel = vertex.getMaxParallelism() == 1;
    PlannedVertex described = new PlannedVertex();
    for (StreamConfig config : chain(vertex)) {
      StreamNode node = nodes.get(config.getVertexID());
      StreamOperatorFactory<?> factory =
          node == null ? config.getStreamOperatorFactory(userCode) : node.getOperatorFactory();
      boolean source = factory instanceof SourceOperatorFactory || factory.isStreamSource();
      bounded &= !source || isBounded(factory);
      collects |= factory instanceof CollectSinkOperatorFactory;
      nonParallel |= isNonParallel(factory);
      CdcSource.of(config.getOperatorName(), factory).ifPresent(cdcSources::add);
      HostedOperator traits =
          new HostedOperator()
              .userUid(node == null ? "" : node.getTransformationUID())
              .keyed(config.getStateKeySerializer(userCode) != null)
              .source(source)
              .sink(factory instanceof SinkWriterOperatorFactory || !source && hasNoOutput(config));
      described.addToOperators(
          new PlannedOperator()
              .id(config.getOperatorID().toHexString())
              .name(config.getOperatorName())
              .uidHash(uidHash(vertex, config.getOperatorID()))
              .traits(traits));
    }
    boolean keepsDefault = graph.getJobConfiguration().get(WeirEnvironment.KEEPS_PARALLELISM);
    return described
        .id(vertex.getID().toHexString())
        .name(vertex.getName())
        .parallelism(Math.max(1, vertex.getParallelism()))
        .maxParallelism(Math.max(0, vertex.getMaxParallelism()))
        .explicitParallelism(keepsDefault || vertex.isParallelismConfigured())
        .nonParallel(nonParallel && vertex.getParallelism() <= 1);
  }

  /** What the program has passed to setUidHash(), or an empty string. */
  private static String uidHash(JobVertex vertex, OperatorID operator) {
    return vertex.getOperatorIDs().stream()
        .filter(ids -> ids.getGeneratedOperatorID().equals(operator))
        .findAny()
        .flatMap(OperatorIDPair::getUserDefinedOperatorID)
        .map(OperatorID::toHexString)
        .orElse("");
  }

  private JarEdge describe(Plan.Edge edge) {
    return new JarEdge()
        .source(vertices.indexOf(edge.source()))
        .output(edge.sourceOutput())
        .target(vertices.indexOf(edge.target()))
        .input(edge.targetInput())
        .pointwise(edge.pointwise())
        .forward(edge.target().getInputs().get(edge.targetInput()).isForward());
  }

  /** The head comes first. Chained sources are included. */
  private List<StreamConfig> chain(JobVertex vertex) {
    StreamConfig head = new StreamConfig(vertex.getConfiguration());
    List<StreamConfig> chain =
        new ArrayList<>(head.getTransitiveChainedTaskConfigs(userCode).values());
    chain.sort(Comparator.comparing(StreamConfig::getVertexID));
    chain.add(0, head);
    return chain;
  }

  private static boolean isBounded(StreamOperatorFactory<?> source) {
    if (source instanceof SourceOperatorFactory<?> factory) {
      return factory.getBoundedness() == Boundedness.BOUNDED;
    }
    return source instanceof InputFormatOperatorFactory;
  }

  private boolean hasNoOutput(StreamConfig config) {
    return config.getChainedOutputs(userCode).isEmpty()
        && config.getOperatorNonChainedOutputs(userCode).isEmpty();
  }

  /** Flink gives these parallelism 1, but no maximum that would prevent a rescale. */
  private static boolean isNonParallel(StreamOperatorFactory<?> factory) {
    return factory instanceof CollectSinkOperatorFactory
        || factory instanceof UdfStreamOperatorFactory<?> udf
            && FlinkLine.isNonParallelSource(udf.getUserFunction());
  }
}
