package weir.host.cdc;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;

/**
 * Collects the partitions whose changes a source reads, because one may come and go between two
 * looks at the catalog. Before the first change, pgoutput describes the published table and then
 * the partition.
 */
public final class ChangedPartitions {
  /** Any two tables that were described in a row. It counts if the first is partitioned. */
  record Partition(String parent, String oid, String name, int transaction) {}

  /** By the server and the slot. */
  private static final Map<List<Optional<String>>, ChangedPartitions> OPEN =
      new ConcurrentHashMap<>();

  private static final ThreadLocal<String> PREVIOUS = ThreadLocal.withInitial(() -> "");

  private final Set<Partition> found = ConcurrentHashMap.newKeySet();

  private ChangedPartitions() {}

  static ChangedPartitions open(SourceSettings settings) {
    ChangedPartitions opened = new ChangedPartitions();
    OPEN.put(slot(settings), opened);
    return opened;
  }

  /** Gets pgoutput's description of a table, which starts with its OID, schema and name. */
  public static void describe(Object decoder, Object message) throws ReflectiveOperationException {
    ByteBuffer buffer = ((ByteBuffer) message).duplicate();
    String oid = Integer.toUnsignedString(buffer.getInt());
    String name = text(buffer) + "." + text(buffer);
    Object config = Reflection.call(Reflection.field(decoder, "decoderContext"), "getConfig");
    ChangedPartitions partitions = OPEN.get(slot(SourceSettings.ofConnectorConfig(config)));
    if (partitions != null) {
      int transaction = ((Number) Reflection.field(decoder, "transactionId")).intValue();
      partitions.found.add(new Partition(PREVIOUS.get(), oid, name, transaction));
    }
    PREVIOUS.set(oid);
  }

  List<Partition> list() {
    return List.copyOf(found);
  }

  void forget(List<Partition> checked) {
    checked.forEach(found::remove);
  }

  void close() {
    OPEN.values().remove(this);
  }

  private static List<Optional<String>> slot(SourceSettings settings) {
    return Stream.of("database.hostname", "database.port", "slot.name").map(settings::get).toList();
  }

  private static String text(ByteBuffer buffer) {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    for (byte next = buffer.get(); next != 0; next = buffer.get()) {
      bytes.write(next);
    }
    return bytes.toString(StandardCharsets.UTF_8);
  }
}
