package weir.host.runtime.job;

import java.io.File;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.MemorySize;
import org.apache.flink.configuration.TaskManagerOptions;
import org.apache.flink.runtime.instance.SlotSharingGroupId;
import org.apache.flink.runtime.io.disk.iomanager.IOManager;
import org.apache.flink.runtime.io.disk.iomanager.IOManagerAsync;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobType;
import org.apache.flink.runtime.memory.MemoryManager;
import org.apache.flink.runtime.memory.SharedResources;
import org.apache.flink.runtime.taskmanager.TaskManagerRuntimeInfo;

/** The memory, files and settings that Flink's operators expect from a TaskManager. */
public final class Resources implements TaskManagerRuntimeInfo {
  private static final long MIN_MANAGED_BYTES = 256L << 20;
  private static final long MANAGED_BYTES_PER_VERTEX = 64L << 20;
  private static final String LOOPBACK = "127.0.0.1";

  /** Flink computes the operators' fractions of managed memory for each slot sharing group. */
  private record Slot(SlotSharingGroupId group, int index) {}

  private final Configuration configuration;
  private final Path tempDir;
  private final long managedBytesPerSlot;
  private final SharedResources shared = new SharedResources();
  private final Map<Slot, MemoryManager> memory = new HashMap<>();
  private IOManager io;

  public Resources(JobGraph graph, Path tempDir) {
    this.configuration = graph.getJobConfiguration();
    this.tempDir = tempDir;
    // All stages of a batch job run at once, and divide the memory of their slot among them.
    int stages = graph.getJobType() == JobType.BATCH ? graph.getNumberOfVertices() : 0;
    managedBytesPerSlot =
        configuration
            .getOptional(TaskManagerOptions.MANAGED_MEMORY_SIZE)
            .map(MemorySize::getBytes)
            .orElse(Math.max(MIN_MANAGED_BYTES, stages * MANAGED_BYTES_PER_VERTEX));
  }

  public synchronized MemoryManager memory(Vertex vertex, int subtask) {
    Slot slot = new Slot(vertex.plan().getSlotSharingGroup().getSlotSharingGroupId(), subtask);
    return memory.computeIfAbsent(
        slot, key -> MemoryManager.create(managedBytesPerSlot, MemoryManager.DEFAULT_PAGE_SIZE));
  }

  public synchronized IOManager io() {
    if (io == null) {
      io = new IOManagerAsync(tempDir.toString());
    }
    return io;
  }

  public SharedResources shared() {
    return shared;
  }

  public synchronized void release() throws Exception {
    memory.values().forEach(MemoryManager::shutdown);
    if (io != null) {
      io.close();
    }
  }

  @Override
  public Configuration getConfiguration() {
    return configuration;
  }

  @Override
  public String[] getTmpDirectories() {
    return new String[] {tempDir.toString()};
  }

  @Override
  public File getTmpWorkingDirectory() {
    return tempDir.toFile();
  }

  @Override
  public boolean shouldExitJvmOnOutOfMemoryError() {
    return false;
  }

  /** The sink of collect() listens here. It runs in slot 0, and so does its coordinator. */
  @Override
  public String getTaskManagerExternalAddress() {
    return LOOPBACK;
  }

  @Override
  public String getTaskManagerBindAddress() {
    return LOOPBACK;
  }
}
