package weir.host.runtime;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.flink.api.common.cache.DistributedCache.DistributedCacheEntry;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.util.FileUtils;
import weir.host.runtime.job.Threads;
import weir.host.runtime.protocol.AttemptSpec;

/** Provides the entries of Flink's distributed cache as local files. */
final class CachedFiles {
  private CachedFiles() {}

  /** Starts copying the entries into the attempt's temporary directory. */
  static Map<String, Future<Path>> fetch(JobGraph graph, AttemptSpec spec) {
    Map<String, Future<Path>> files = new HashMap<>();
    if (graph.getUserArtifacts().isEmpty()) {
      return files;
    }
    ExecutorService copier =
        Executors.newSingleThreadExecutor(work -> Threads.create("Weir distributed cache", work));
    graph
        .getUserArtifacts()
        .forEach((name, entry) -> files.put(name, copier.submit(() -> copy(entry, spec))));
    copier.shutdown();
    return files;
  }

  private static Path copy(DistributedCacheEntry entry, AttemptSpec spec) throws IOException {
    Path source = source(entry, spec);
    Path directory = new Path(Files.createTempDirectory(spec.tempDir(), "cache-").toUri());
    if (entry.isZipped) {
      return FileUtils.expandDirectory(source, directory);
    }
    Path target = new Path(directory, source.getName());
    FileUtils.copy(source, target, Boolean.TRUE.equals(entry.isExecutable));
    return target;
  }

  private static Path source(DistributedCacheEntry entry, AttemptSpec spec) throws IOException {
    if (!entry.filePath.startsWith(Plan.ARTIFACT_PREFIX)) {
      return new Path(entry.filePath);
    }
    String hash = entry.filePath.substring(Plan.ARTIFACT_PREFIX.length());
    String file = spec.filePaths().get(hash);
    if (file == null) {
      throw new IOException("The job has no artifact with the hash " + hash);
    }
    return Path.fromLocalFile(new File(file));
  }
}
