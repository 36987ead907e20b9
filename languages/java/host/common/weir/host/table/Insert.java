package weir.host.table;

import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.PrimitiveArrayTypeInfo;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.TableException;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.ProviderContext;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DataStreamScanProvider;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.connector.source.ScanTableSource;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.utils.EncodingUtils;
import weir.host.bridge.Messages.Changes;
import weir.host.library.NeedsFlink;

/** Plans a connector's sink, from the bridge on. */
final class Insert {
  private Insert() {}

  static Topology plan(TablePlanner planner) {
    JarTable table = planner.table();
    RowType type = planner.bridgeType();
    DynamicTableSink sink = planner.createSink();
    ChangelogMode offered = table.hasUpdates() ? ChangelogMode.all() : ChangelogMode.insertOnly();
    Changes accepted = Topology.changesOf(sink.getChangelogMode(offered));
    if (accepted == Changes.CHANGES_INSERTS) {
      // Weir's planner refuses the updates, and knows where they come from.
      offered = ChangelogMode.insertOnly();
    } else if (IcebergOptions.writesUpserts(table)) {
      accepted = Changes.CHANGES_UPSERTS;
    }

    Schema.Builder bridge = Schema.newBuilder();
    table.columns().forEach(column -> bridge.column(column, planner.type(column)));
    List<String> expressions = new ArrayList<>();
    for (Column column : planner.schema().getColumns()) {
      if (column.isPersisted()) {
        expressions.add(EncodingUtils.escapeIdentifier(column.getName()));
      }
    }
    try {
      StreamGraph graph =
          planner.translate(new Bridge(type, offered), sink, bridge.build(), expressions);
      return new Topology(graph, accepted, false, PaimonOptions.mergedBy(table, sink));
    } catch (TableException refusal) {
      // Flink accepts this at one parallelism of the job, and its message names the assumed one.
      if (String.valueOf(refusal.getMessage()).contains("a primary key is required")) {
        throw new NeedsFlink(
            "table '%s' gets updates and has its own parallelism, but no PRIMARY KEY"
                .formatted(table.name()));
      }
      throw refusal;
    }
  }

  private record Bridge(RowType type, ChangelogMode changes)
      implements ScanTableSource, DataStreamScanProvider {
    @Override
    public DataStream<RowData> produceDataStream(
        ProviderContext context, StreamExecutionEnvironment streams) {
      DataGeneratorSource<byte[]> placeholder =
          new DataGeneratorSource<>(
              index -> new byte[0], 1, PrimitiveArrayTypeInfo.BYTE_PRIMITIVE_ARRAY_TYPE_INFO);
      return streams
          .fromSource(placeholder, WatermarkStrategy.noWatermarks(), OperatorKeys.PLACEHOLDER)
          .disableChaining()
          .transform("BatchesToRows", InternalTypeInfo.of(type), new BatchesToRows(type));
    }

    @Override
    public boolean isBounded() {
      return false;
    }

    @Override
    public ChangelogMode getChangelogMode() {
      return changes;
    }

    @Override
    public ScanRuntimeProvider getScanRuntimeProvider(ScanContext context) {
      return this;
    }

    @Override
    public DynamicTableSource copy() {
      return this;
    }

    @Override
    public String asSummaryString() {
      return Ends.NAME;
    }
  }
}
