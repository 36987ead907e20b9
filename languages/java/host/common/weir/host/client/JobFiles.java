package weir.host.client;

import java.io.IOException;
import java.net.URI;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;
import org.apache.flink.configuration.PipelineOptions;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.util.FileUtils;
import weir.host.bridge.Messages.ProgramRequest;
import weir.host.library.UserClassLoaders;
import weir.host.runtime.Plan;

/** Turns the local files that a job names into artifacts, which are known by their hashes. */
final class JobFiles {
  private final Session session;
  private final Path scratch;
  private final List<URL> addedJars = new ArrayList<>();

  JobFiles(Session session, Path scratch) {
    this.session = session;
    this.scratch = scratch;
  }

  /** The program's jars, followed by those that it has added to its configuration. */
  List<String> jars(ReadableConfig configuration) throws IOException {
    List<String> hashes = new ArrayList<>(session.jars().stream().map(this::register).toList());
    List<String> added =
        Stream.of(PipelineOptions.JARS, PipelineOptions.CLASSPATHS)
            .flatMap(option -> configuration.getOptional(option).orElse(List.of()).stream())
            .toList();
    for (String location : added) {
      var source = parse(location);
      Path jar = isLocal(source) ? Path.of(source.getPath()) : download(source);
      String hash = register(jar);
      if (!hashes.contains(hash)) {
        hashes.add(hash);
        addedJars.add(jar.toUri().toURL());
      }
    }
    return hashes.stream().distinct().toList();
  }

  boolean hasNestedJars() throws IOException {
    return !session.jars().isEmpty() && UserCode.hasLibraries(session.jars().get(0));
  }

  /** A class loader for all of {@link #jars}. */
  ClassLoader classLoader(ClassLoader program) throws IOException {
    if (addedJars.isEmpty()) {
      return program;
    }
    // One loader, as on a worker: a class of the program may need one of an added jar.
    List<URL> urls =
        UserCode.classPath(session.classPath(), session.launch().properties(), scratch);
    urls.addAll(urls.size() - 1, addedJars);
    return UserClassLoaders.create(urls, session.configuration());
  }

  /** The hashes of the local entries by their names. Workers fetch the others themselves. */
  Map<String, String> distributedCache(JobGraph graph) throws IOException {
    Map<String, String> hashes = new TreeMap<>();
    for (Map.Entry<String, Path> entry : Plan.localFiles(graph).entrySet()) {
      Path file = entry.getValue();
      hashes.put(entry.getKey(), register(Files.isDirectory(file) ? compress(file) : file));
    }
    return hashes;
  }

  private Path compress(Path directory) throws IOException {
    Path archive = Files.createTempDirectory(scratch, "cache-").resolve("directory.zip");
    FileUtils.compressDirectory(
        new org.apache.flink.core.fs.Path(directory.toUri()),
        new org.apache.flink.core.fs.Path(archive.toUri()));
    return archive;
  }

  /** Flink writes these settings as encoded URLs, but users also write plain paths. */
  private static org.apache.flink.core.fs.Path parse(String location) {
    try {
      return new org.apache.flink.core.fs.Path(URI.create(location));
    } catch (IllegalArgumentException notEncoded) {
      return new org.apache.flink.core.fs.Path(location);
    }
  }

  private static boolean isLocal(org.apache.flink.core.fs.Path path) {
    String scheme = path.toUri().getScheme();
    return scheme == null || scheme.equals("file");
  }

  private Path download(org.apache.flink.core.fs.Path source) throws IOException {
    Path target = Files.createTempDirectory(scratch, "jar-").resolve(source.getName());
    FileUtils.copy(source, new org.apache.flink.core.fs.Path(target.toUri()), false);
    return target;
  }

  private String register(Path file) {
    return session.call(new ProgramRequest().artifact(file.toAbsolutePath().toString())).sha256();
  }
}
