package weir.host.tableapi;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.catalog.WatermarkSpec;

/** Writes what follows the name in CREATE TABLE. */
final class TableDdl {
  private TableDdl() {}

  static String of(ResolvedCatalogTable table, ExpressionWriter expressions) {
    ResolvedSchema schema = table.getResolvedSchema();
    List<String> elements = new ArrayList<>();
    for (Column column : schema.getColumns()) {
      elements.add(Sql.name(column.getName()) + " " + definition(column, expressions));
    }
    for (WatermarkSpec watermark : schema.getWatermarkSpecs()) {
      elements.add(
          "WATERMARK FOR %s AS %s"
              .formatted(
                  Sql.name(watermark.getRowtimeAttribute()),
                  expressions.ofSchema(watermark.getWatermarkExpression())));
    }
    schema
        .getPrimaryKey()
        .ifPresent(
            key -> elements.add("PRIMARY KEY (" + Sql.names(key.getColumns()) + ") NOT ENFORCED"));
    Map<String, String> options = table.getOptions();
    return "(%s)%s%s WITH (%s)"
        .formatted(
            String.join(", ", elements),
            table.getDistribution().map(distribution -> " " + distribution).orElse(""),
            table.isPartitioned()
                ? " PARTITIONED BY (" + Sql.names(table.getPartitionKeys()) + ")"
                : "",
            Sql.list(
                options.keySet().stream().sorted().toList(),
                key -> Sql.string(key) + " = " + Sql.string(options.get(key))));
  }

  private static String definition(Column column, ExpressionWriter expressions) {
    if (column instanceof Column.ComputedColumn computed) {
      return "AS " + expressions.ofSchema(computed.getExpression());
    }
    String type = Sql.type(column.getDataType().getLogicalType());
    if (column instanceof Column.MetadataColumn metadata) {
      return type
          + " METADATA"
          + metadata.getMetadataKey().map(key -> " FROM " + Sql.string(key)).orElse("")
          + (metadata.isVirtual() ? " VIRTUAL" : "");
    }
    return type;
  }
}
