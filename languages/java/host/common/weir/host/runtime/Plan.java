package weir.host.runtime;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.cache.DistributedCache.DistributedCacheEntry;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.PipelineOptions;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.jobgraph.DistributionPattern;
import org.apache.flink.runtime.jobgraph.IntermediateDataSet;
import org.apache.flink.runtime.jobgraph.JobEdge;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.util.AbstractID;
import org.apache.flink.util.InstantiationUtil;

/**
 * The plan artifact of a hosted job.
 *
 * <p>Format 1 is the eight bytes {@code WEIRPLAN}, the format number in four bytes, the number of
 * class loader settings in four bytes, their keys and values as by {@code writeUTF}, and Flink's
 * {@link JobGraph} in Java serialization.
 */
public final class Plan {
  /** Marks the path of a distributed cache entry as the name of one of the job's artifacts. */
  public static final String ARTIFACT_PREFIX = "weir-artifact:";

  private static final long MAGIC = 0x57454952504c414eL;
  private static final int FORMAT = 1;
  private static final int ID_BYTES = 16;

  /**
   * An edge as Weir's job graph has it.
   *
   * @param sourceOutput the position among the outgoing edges of the source
   * @param targetInput the position among the incoming edges of the target
   */
  public record Edge(
      JobVertex source, int sourceOutput, JobVertex target, int targetInput, boolean pointwise) {}

  private Plan() {}

  /** The outgoing edges of a vertex, in the order of {@link Edge#sourceOutput}. */
  public static List<Edge> outputs(JobVertex source) {
    List<Edge> edges = new ArrayList<>();
    for (IntermediateDataSet dataSet : source.getProducedDataSets()) {
      for (JobEdge edge : dataSet.getConsumers()) {
        JobVertex target = edge.getTarget();
        boolean pointwise = edge.getDistributionPattern() == DistributionPattern.POINTWISE;
        int input = target.getInputs().indexOf(edge);
        edges.add(new Edge(source, edges.size(), target, input, pointwise));
      }
    }
    return edges;
  }

  /** The ID that Flink's API reports for one of Weir's jobs. */
  public static JobID jobId(String weirJobId) {
    if (weirJobId.matches("[0-9a-f]{32}")) {
      return JobID.fromHexString(weirJobId);
    }
    UUID hash = UUID.nameUUIDFromBytes(weirJobId.getBytes(StandardCharsets.UTF_8));
    return new JobID(hash.getMostSignificantBits(), hash.getLeastSignificantBits());
  }

  /** The local files and directories in the distributed cache, by the names of their entries. */
  public static Map<String, java.nio.file.Path> localFiles(JobGraph graph) {
    Map<String, java.nio.file.Path> files = new TreeMap<>();
    for (Map.Entry<String, DistributedCacheEntry> entry : graph.getUserArtifacts().entrySet()) {
      Path path = new Path(entry.getValue().filePath);
      String scheme = path.toUri().getScheme();
      if (scheme == null || scheme.equals("file")) {
        files.put(entry.getKey(), java.nio.file.Path.of(path.getPath()));
      }
    }
    return files;
  }

  /**
   * Serializes a graph, after removing the client's paths from it.
   *
   * @param artifacts the artifact's name for each entry of {@link #localFiles}. The artifact of a
   *     directory is an archive made by Flink's {@code FileUtils.compressDirectory}.
   */
  public static byte[] write(JobGraph graph, Map<String, String> artifacts) throws IOException {
    localFiles(graph).forEach((name, file) -> useArtifact(graph, name, file, artifacts.get(name)));
    graph.getUserJars().clear();
    graph.setClasspaths(new ArrayList<>());
    graph.setSavepointRestoreSettings(SavepointRestoreSettings.none());
    graph.getJobConfiguration().removeConfig(PipelineOptions.JARS);
    graph.getJobConfiguration().removeConfig(PipelineOptions.CLASSPATHS);
    graph.getJobConfiguration().removeConfig(PipelineOptions.CACHED_FILES);
    JobID own = graph.getJobID();
    // The graph's own ID need not be random, which renumber() relies on.
    graph.setJobID(new JobID());
    Map<ByteBuffer, Integer> randomIds = randomIds(graph);

    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    DataOutputStream out = new DataOutputStream(bytes);
    out.writeLong(MAGIC);
    out.writeInt(FORMAT);
    Map<String, String> settings = new TreeMap<>(graph.getJobConfiguration().toMap());
    settings.keySet().removeIf(key -> !key.startsWith("classloader."));
    out.writeInt(settings.size());
    for (Map.Entry<String, String> setting : settings.entrySet()) {
      out.writeUTF(setting.getKey());
      out.writeUTF(setting.getValue());
    }
    InstantiationUtil.serializeObject(out, graph);
    graph.setJobID(own);
    return renumber(bytes.toByteArray(), randomIds);
  }

  /** The settings for the class loader that {@link #read} needs. */
  public static Configuration classLoaderSettings(byte[] plan) throws IOException {
    return readHeader(new DataInputStream(new ByteArrayInputStream(plan)));
  }

  /** Deserializes a graph. Its job ID is a placeholder: see {@link #jobId}. */
  public static JobGraph read(byte[] plan, ClassLoader loader) throws IOException {
    DataInputStream in = new DataInputStream(new ByteArrayInputStream(plan));
    readHeader(in);
    try {
      return InstantiationUtil.deserializeObject(in, loader);
    } catch (ClassNotFoundException cause) {
      throw new IOException("Could not read the job's plan.", cause);
    }
  }

  private static Configuration readHeader(DataInputStream in) throws IOException {
    if (in.available() < Long.BYTES + Integer.BYTES || in.readLong() != MAGIC) {
      throw new IOException("The job's plan is damaged. Submit the program again.");
    }
    int format = in.readInt();
    if (format != FORMAT) {
      throw new IOException(
          "The job's plan has format %d, but this release of Weir reads format %d. Upgrade Weir."
              .formatted(format, FORMAT));
    }
    Configuration settings = new Configuration();
    for (int count = in.readInt(); count > 0; count--) {
      settings.setString(in.readUTF(), in.readUTF());
    }
    return settings;
  }

  private static void useArtifact(
      JobGraph graph, String name, java.nio.file.Path file, String artifact) {
    if (artifact == null) {
      throw new IllegalArgumentException("No artifact for the cached file " + name);
    }
    DistributedCacheEntry entry = graph.getUserArtifacts().get(name);
    boolean executable = Boolean.TRUE.equals(entry.isExecutable) || file.toFile().canExecute();
    boolean zipped = entry.isZipped || file.toFile().isDirectory();
    graph
        .getUserArtifacts()
        .put(name, new DistributedCacheEntry(ARTIFACT_PREFIX + artifact, executable, zipped));
  }

  /** Numbers the IDs that Flink draws at random, in an order that depends only on the program. */
  private static Map<ByteBuffer, Integer> randomIds(JobGraph graph) {
    List<AbstractID> ids = new ArrayList<>(List.of(graph.getJobID()));
    for (JobVertex vertex : graph.getVerticesSortedTopologicallyFromSources()) {
      ids.add(vertex.getSlotSharingGroup().getSlotSharingGroupId());
      if (vertex.getCoLocationGroup() != null) {
        ids.add(vertex.getCoLocationGroup().getId());
      }
      vertex.getProducedDataSets().forEach(dataSet -> ids.add(dataSet.getId()));
    }
    Map<ByteBuffer, Integer> numbers = new HashMap<>();
    ids.forEach(id -> numbers.putIfAbsent(ByteBuffer.wrap(id.getBytes()), numbers.size()));
    return numbers;
  }

  /**
   * Makes the plans of equal programs equal. The IDs also occur in nested serialized values, so
   * they are replaced in the bytes, where 128 random bits cannot match anything else.
   */
  private static byte[] renumber(byte[] plan, Map<ByteBuffer, Integer> numbers) {
    boolean[] prefixes = new boolean[1 << Character.SIZE];
    numbers.keySet().forEach(id -> prefixes[id.getChar(0)] = true);
    ByteBuffer bytes = ByteBuffer.wrap(plan);
    for (int at = 0; at + ID_BYTES <= plan.length; at++) {
      Integer number = prefixes[bytes.getChar(at)] ? numbers.get(bytes.slice(at, ID_BYTES)) : null;
      if (number != null) {
        bytes.putLong(at, MAGIC).putLong(at + Long.BYTES, number);
      }
    }
    return plan;
  }
}
