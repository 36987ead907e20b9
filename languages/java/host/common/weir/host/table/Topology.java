package weir.host.table;

import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.types.RowKind;
import weir.host.bridge.Messages.Changes;

/** What Flink's planner has made of a table, including the bridge's operator and placeholder. */
record Topology(StreamGraph graph, Changes changes, boolean bounded, String mergedBy) {
  static Changes changesOf(ChangelogMode mode) {
    if (mode.containsOnly(RowKind.INSERT)) {
      return Changes.CHANGES_INSERTS;
    }
    return mode.contains(RowKind.UPDATE_AFTER) && !mode.contains(RowKind.UPDATE_BEFORE)
        ? Changes.CHANGES_UPSERTS
        : Changes.CHANGES_ALL;
  }
}
