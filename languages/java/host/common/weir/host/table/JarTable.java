package weir.host.table;

import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.apache.flink.table.catalog.ObjectIdentifier;
import weir.host.bridge.Messages;
import weir.host.bridge.Messages.ResolvedTable;

/** The message of this name, with its secrets resolved and the keys of their options. */
record JarTable(
    ObjectIdentifier path,
    String elements,
    List<String> partitionedBy,
    Map<String, String> options,
    List<String> secretOptions,
    boolean isSink,
    List<String> columns,
    boolean hasUpdates,
    Map<String, String> settings) {
  private static final Pattern PARALLELISM_KEY = Pattern.compile("parallelism|tasks");
  private static final Pattern CREDENTIAL_KEY =
      Pattern.compile(
          "(?i)(password|secret|token|credential|authorization|(secret|access)[.-]?key)$");

  static JarTable of(ResolvedTable resolved) {
    Messages.JarTable table = resolved.table();
    List<String> path = table.path();
    return new JarTable(
        ObjectIdentifier.of(path.get(0), path.get(1), path.get(2)),
        table.elements(),
        table.partitionedBy(),
        table.options(),
        resolved.secretOptions(),
        table.isSink(),
        table.columns(),
        table.hasUpdates(),
        table.settings());
  }

  JarTable withOptions(Map<String, String> other) {
    return new JarTable(
        path, elements, partitionedBy, other, secretOptions, isSink, columns, hasUpdates, settings);
  }

  String name() {
    return path.getObjectName();
  }

  /** Whether the option's value must not be stored. */
  boolean isSecret(String key) {
    return secretOptions.contains(key) || CREDENTIAL_KEY.matcher(key).find();
  }

  /**
   * The number that stands for the job's parallelism in the plan. It is more than 1, so that no
   * shuffle is left out, and differs from any parallelism in the options. It is small, because some
   * connectors turn a larger one into a number of their own, such as that of their buckets.
   */
  int jobParallelism() {
    List<String> taken =
        options.entrySet().stream()
            .filter(option -> PARALLELISM_KEY.matcher(option.getKey()).find())
            .map(option -> option.getValue().strip())
            .toList();
    int parallelism = 2;
    while (taken.contains(Integer.toString(parallelism))) {
      parallelism++;
    }
    return parallelism;
  }

  /** Without the options. */
  @Override
  public String toString() {
    return path.asSummaryString();
  }
}
