package weir.host.table;

import org.apache.flink.table.api.ValidationException;
import weir.host.library.NeedsFlink;

/** Refuses the options of a Paimon table that would leak or be ignored. */
final class PaimonOptions {
  private PaimonOptions() {}

  static void check(JarTable table) {
    if (!"paimon".equals(table.options().get("connector"))) {
      return;
    }
    for (String key : table.options().keySet()) {
      if (isOn(table, "auto-create") && table.isSecret(key)) {
        throw new ValidationException(
            "option '%s' has a secret, which 'auto-create' would store in the table's schema file; remove one of the two options"
                .formatted(key));
      }
      boolean actsAtEnd =
          key.equals("end-input.watermark")
              || (key.equals("partition.end-input-to-done") && isOn(table, key));
      if (table.isSink() && actsAtEnd) {
        // See LakeSinks.
        throw new NeedsFlink(
            "option '%s' of table '%s' acts at the end of the input".formatted(key, table.name()));
      }
    }
  }

  private static boolean isOn(JarTable table, String key) {
    return Boolean.parseBoolean(table.options().getOrDefault(key, "").strip());
  }
}
