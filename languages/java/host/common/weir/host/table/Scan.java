package weir.host.table;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import org.apache.commons.lang3.ClassUtils;
import org.apache.flink.api.common.typeinfo.PrimitiveArrayTypeInfo;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.datastream.DataStreamSink;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.operators.ChainingStrategy;
import org.apache.flink.streaming.api.transformations.OneInputTransformation;
import org.apache.flink.streaming.api.transformations.SourceTransformationWrapper;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.catalog.WatermarkSpec;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.ProviderContext;
import org.apache.flink.table.connector.sink.DataStreamSinkProvider;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.connector.source.ScanTableSource;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import weir.host.bridge.Messages.Changes;
import weir.host.library.NeedsFlink;

/** Plans a connector's source and its watermarks, up to the bridge. */
final class Scan {
  private boolean bounded;

  private Scan() {}

  static Topology plan(TablePlanner planner) {
    JarTable table = planner.table();
    RowType type = planner.bridgeType();
    if (!(planner.createSource() instanceof ScanTableSource source)) {
      throw new NeedsFlink("the connector of table '" + table.name() + "' only supports lookups");
    }
    Changes changes = Topology.changesOf(source.getChangelogMode());
    if (changes == Changes.CHANGES_UPSERTS && planner.schema().getPrimaryKey().isEmpty()) {
      throw new ValidationException(
          "the connector emits upserts, so the table needs a PRIMARY KEY");
    }

    // The bridge ignores the columns after its own. Flink could drop an unused watermark.
    List<String> columns = new ArrayList<>(table.columns());
    planner.schema().getWatermarkSpecs().stream()
        .map(WatermarkSpec::getRowtimeAttribute)
        .filter(column -> !table.columns().contains(column))
        .forEach(columns::add);
    Schema.Builder bridge = Schema.newBuilder();
    columns.forEach(column -> bridge.column("_" + column, planner.type(column).nullable()));
    // With a constant there is a Calc for any columns, so they do not affect the head of a chain.
    List<String> expressions = new ArrayList<>(TablePlanner.quoted(columns));
    expressions.add("TRUE");
    bridge.column("constant", DataTypes.BOOLEAN());

    Scan scan = new Scan();
    StreamGraph graph =
        planner.translate(scan.asInsertOnly(source), new Bridge(type), bridge.build(), expressions);
    return new Topology(graph, changes, scan.bounded, "");
  }

  /**
   * The source with all its abilities, but declaring only inserts. The planner then neither
   * normalizes, filters nor shuffles its rows, and the remaining operators keep their kinds.
   */
  private ScanTableSource asInsertOnly(DynamicTableSource source) {
    Class<?>[] abilities =
        ClassUtils.getAllInterfaces(source.getClass()).stream()
            .filter(type -> type.getName().startsWith(ScanTableSource.class.getPackageName()))
            .toArray(Class<?>[]::new);
    InvocationHandler handler =
        (proxy, method, arguments) ->
            switch (method.getName()) {
              case "getChangelogMode" -> ChangelogMode.insertOnly();
              case "copy" -> asInsertOnly(source.copy());
              case "equals" -> proxy == arguments[0];
              case "hashCode" -> System.identityHashCode(proxy);
              default -> call(source, method, arguments);
            };
    return (ScanTableSource)
        Proxy.newProxyInstance(source.getClass().getClassLoader(), abilities, handler);
  }

  private Object call(DynamicTableSource source, Method method, Object[] arguments)
      throws Throwable {
    try {
      Object result = method.invoke(source, arguments);
      if (result instanceof ScanTableSource.ScanRuntimeProvider provider) {
        bounded = provider.isBounded();
      }
      return result;
    } catch (InvocationTargetException wrapper) {
      throw wrapper.getCause();
    }
  }

  /** After a source with 'scan.parallelism', Flink would return to the job's parallelism. */
  private static void keepSourceParallelism(Transformation<?> last) {
    List<Transformation<?>> steps = new ArrayList<>();
    Transformation<?> first = last;
    while (first instanceof OneInputTransformation) {
      steps.add(first);
      first = first.getInputs().get(0);
    }
    if (first instanceof SourceTransformationWrapper<?> wrapper) {
      steps.forEach(step -> step.setParallelism(wrapper.getInput().getParallelism()));
    }
  }

  private record Bridge(RowType type) implements DynamicTableSink, DataStreamSinkProvider {
    @Override
    public DataStreamSink<?> consumeDataStream(ProviderContext context, DataStream<RowData> rows) {
      keepSourceParallelism(rows.getTransformation());
      var batches =
          new OneInputTransformation<>(
              rows.getTransformation(),
              "RowsToBatches",
              new RowsToBatches(type),
              PrimitiveArrayTypeInfo.BYTE_PRIMITIVE_ARRAY_TYPE_INFO,
              rows.getParallelism());
      batches.setChainingStrategy(ChainingStrategy.ALWAYS);
      // A batch has already waited.
      batches.setBufferTimeout(0);
      return new DataStream<>(rows.getExecutionEnvironment(), batches)
          .sinkTo(new DiscardingSink<>())
          .setParallelism(rows.getParallelism())
          .disableChaining();
    }

    @Override
    public ChangelogMode getChangelogMode(ChangelogMode requested) {
      return requested;
    }

    @Override
    public SinkRuntimeProvider getSinkRuntimeProvider(Context context) {
      return this;
    }

    @Override
    public DynamicTableSink copy() {
      return this;
    }

    @Override
    public String asSummaryString() {
      return Ends.NAME;
    }
  }
}
