package weir.host.table;

import java.io.IOException;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.flink.runtime.execution.SuppressRestartsException;

/**
 * Refuses to read a slot that is ahead of the source, because the server would skip the changes in
 * between. Called by the classes that {@link PostgresPatches} changes.
 */
public final class PostgresPositions {
  /** Concurrent transactions make an offset's LSN go back, so it also stores the highest one. */
  private static final String HIGHEST = "weir_highest_lsn";

  private static final List<String> LSNS = List.of("lsn", "lsn_proc", "lsn_commit", HIGHEST);

  /** The connector's own isNonStopping() does not recognize it in a split. */
  private static final long ENDLESS = -1;

  /** By Debezium's offset context. */
  private static final Map<Object, Long> REACHED = Collections.synchronizedMap(new WeakHashMap<>());

  private PostgresPositions() {}

  public static void load(Object context, Object offset) {
    advance(context, offset);
  }

  @SuppressWarnings("unchecked")
  public static void store(Object offset, Object context) {
    ((Map<String, Object>) offset).put(HIGHEST, advance(context, offset));
  }

  private static long advance(Object context, Object offset) {
    long highest = 0;
    for (String key : LSNS) {
      if (((Map<?, ?>) offset).get(key) instanceof Number lsn) {
        highest = Math.max(highest, lsn.longValue());
      }
    }
    return REACHED.merge(context, highest, Math::max);
  }

  public static void check(Object context, Object source) throws ReflectiveOperationException {
    long reached = advance(context, call(context, "getOffset"));
    Object end = call(context, "getStreamingStoppingLsn");
    // A bounded read belongs to the initial snapshot.
    if (reached == 0 || (end != null && (long) call(end, "asLong") != ENDLESS)) {
      return;
    }
    Object config = FieldUtils.readField(source, "connectorConfig", true);
    Object connection = FieldUtils.readField(source, "connection", true);
    Object name = call(config, "slotName");
    Object plugin = call(call(config, "plugin"), "getPostgresPluginName");
    Object slot = call(connection, "getReplicationSlotState", name, plugin);
    if (slot == null || (long) call(call(slot, "slotLastFlushedLsn"), "asLong") > reached) {
      throw new SuppressRestartsException(
          new IOException(
              "Replication slot '%s' no longer has the changes since the job's state: a later run or another reader has advanced it, or it was dropped. Restore the latest state, or start without state and with empty result tables."
                  .formatted(name)));
    }
  }

  private static Object call(Object owner, String method, Object... arguments)
      throws ReflectiveOperationException {
    return MethodUtils.invokeMethod(owner, true, method, arguments);
  }
}
