package weir.host.state;

import java.io.File;
import java.io.IOException;
import org.apache.flink.api.common.JobID;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.state.CheckpointStorage;
import org.apache.flink.runtime.state.CheckpointStorageAccess;
import org.apache.flink.runtime.state.CheckpointStorageLocationReference;
import org.apache.flink.runtime.state.CheckpointStreamFactory;
import org.apache.flink.runtime.state.CompletedCheckpointStorageLocation;
import org.apache.flink.runtime.state.filesystem.FsCheckpointStreamFactory;
import org.apache.flink.runtime.state.memory.MemoryBackendCheckpointStorageAccess;

/**
 * Keeps what operators write for a snapshot until it is handed to Weir. Large streams go to local
 * files, because Flink holds a copy of the state on the heap while it writes them.
 */
public final class SnapshotStorage implements CheckpointStorage {
  private static final long serialVersionUID = 1L;
  private static final int MAX_HEAP_BYTES = 64 << 10;

  private final Path directory;

  public SnapshotStorage(File directory) {
    this.directory = Path.fromLocalFile(directory);
  }

  @Override
  public CheckpointStorageAccess createCheckpointStorage(JobID job) throws IOException {
    // Streams that a task owns outlive the snapshot, so they stay in memory.
    return new MemoryBackendCheckpointStorageAccess(job, null, null, false, Integer.MAX_VALUE) {
      @Override
      public CheckpointStreamFactory resolveCheckpointStorageLocation(
          long checkpoint, CheckpointStorageLocationReference reference) {
        return new FsCheckpointStreamFactory(
            FileSystem.getLocalFileSystem(), directory, directory, MAX_HEAP_BYTES, MAX_HEAP_BYTES);
      }
    };
  }

  @Override
  public CompletedCheckpointStorageLocation resolveCheckpoint(String pointer) {
    throw new UnsupportedOperationException("Weir's job manager resolves checkpoints.");
  }
}
