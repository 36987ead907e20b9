//! A scan as a source operator.

use datafusion_expr::Expr;
use weir_common::settings::CDC_EVENTS_DUPLICATE;
use weir_connectors_api::{ADVANCE_WHEN_QUIET, ConnectorRegistry, Options};
use weir_dataflow::schema::encode_schema;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{placeholder, precision};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::identity::meaning;
use super::{Lowering, bridge, deletion_times, encode, own_parallelism, properties, python};
use crate::catalog::{ColumnKind, Table};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::operator::Node;
use crate::rel::table::{
    connector, has_placeholders, in_table, key_places, partition_key, read_schema,
};
use crate::rel::{Column, Rel, Scan, inputs};

impl Lowering<'_> {
    pub(super) fn scan(&mut self, rel: &Rel, scan: &Scan) -> Result<Node> {
        let read: Vec<Column> = scan.read.iter().map(|(column, _)| column.clone()).collect();
        let (context, table) = (self.context, &scan.table);
        let quiet = quiet_advance(context, rel, scan)?;
        let watermark = match &scan.watermark {
            Some(watermark) if !self.settings.batch => Some(v1::WatermarkSpec {
                time_column: encode::index(watermark.column),
                expr: Some(encode::expr(&watermark.expr, &rel.columns)?),
                // An unreachable split also turns idle, and the clock would then pass its rows.
                idle_timeout_ms: if quiet.is_some() {
                    0
                } else {
                    option(context, table, ConnectorRegistry::watermark_idle_timeout)?
                        .unwrap_or(self.settings.idle_timeout_ms)
                },
                quiet,
                // A reader of Kafka tells its watermark by the clock, in Flink, too.
                eager_interval_ms: (connector(table)? != "kafka")
                    .then_some(self.settings.watermark_interval_ms),
                alignment: option(context, table, ConnectorRegistry::watermark_alignment)?,
                max_future_ms: option(context, table, ConnectorRegistry::watermark_max_future)?,
                every_step: false,
                one_reader: connector(table)? == "filesystem"
                    && scan.table.options.contains_key("source.monitor-interval"),
            }),
            _ => None,
        };
        let generated = scan.watermark.as_ref().filter(|_| watermark.is_some());
        let watermark_delay_ms =
            generated.and_then(|watermark| properties::watermark_delay_ms(&watermark.expr));
        let passes = inputs::is_identity(&scan.projection, read.len());
        let (python_steps, projection) = if passes {
            Default::default()
        } else {
            python::source_projection(scan, &read, &rel.columns)?
        };
        // The changes of a key are spread over the files, so one subtask reads all of them in order.
        let single = connector(table)? == "filesystem" && rel.updating;
        let source = v1::Source {
            deletion_times: deletion_times::of(context, rel, scan, single),
            python_steps,
            filled_columns: filled_columns(self.context, scan),
            history: history(self.context, scan)?.map(Box::new),
            projection,
            filter: encode::optional(scan.filter.as_ref(), &rel.columns)?,
            watermark,
            ..plain_source(self.context, &scan.table, &scan.read)?
        };
        let name = format!("Source: {}", source.table);
        // What is read of a table may change, its splits are the same.
        let meaning = meaning::table(&source.table, &source.connector);
        let mut node = Node {
            conditions: meaning::conditions(scan.filter.as_ref(), &rel.columns),
            schema: encode::schema(&rel.columns),
            single,
            own_parallelism: own_parallelism(&scan.table.options, "scan.parallelism")
                .filter(|_| !single),
            updating: rel.updating,
            key: properties::own_key(rel),
            input_key: properties::own_key(rel).filter(|_| scan.is_by_key),
            watermark_delay_ms,
            bounded: scan.bounded,
            ..Node::new(Kind::Source(source), name, meaning)
        };
        if let Some(mut jar) = scan.jar.as_deref().cloned() {
            jar.table.get_or_insert_default().columns =
                read.into_iter().map(|column| column.name).collect();
            bridge::attach(&mut node, jar);
        }
        Ok(node)
    }
}

fn plain_source(
    context: &PlanContext<'_>,
    table: &Table,
    read: &[(Column, Option<String>)],
) -> Result<v1::Source> {
    let stored = physical_schema(context, table);
    let read = read_schema(read);
    Ok(v1::Source {
        table: table.name.clone(),
        connector: connector(table)?.to_owned(),
        options: table.options.clone(),
        read_schema: encode_schema(&read),
        cuts_times: precision::needs_cut(&read),
        primary_key: key_places(table, &stored),
        table_schema: encode_schema(&stored),
        ..Default::default()
    })
}

fn history(context: &PlanContext<'_>, scan: &Scan) -> Result<Option<v1::Source>> {
    let Some(history) = &scan.history else {
        return Ok(None);
    };
    let is_archived = |name: &String| history.columns.iter().any(|read| read.0.name == *name);
    if let Some((column, _)) = scan.read.iter().find(|read| !is_archived(&read.0.name)) {
        let message = format!(
            "the query reads the metadata column '{}', which the history '{}' lacks",
            column.name, history.table.name
        );
        return Err(in_table(
            &scan.table,
            SqlError::new(message).hint("archive it as a column of that name"),
        ));
    }
    plain_source(context, &history.table, &history.columns).map(Some)
}

/// Every reader of such a column has a normalization. An expression in the source would see the placeholder before it.
fn filled_columns(context: &PlanContext<'_>, scan: &Scan) -> Vec<String> {
    let key = &scan.table.primary_key;
    if !has_placeholders(&scan.table)
        || key.is_empty()
        || context.options.value(&CDC_EVENTS_DUPLICATE) == Some(false)
    {
        return Vec::new();
    }
    let is_computed = |expr: &&Expr| inputs::as_input_ref(expr).is_none();
    let used = inputs::read_by(scan.projection.iter().filter(is_computed));
    let read = scan.read.iter().enumerate();
    read.filter(|(at, (column, _))| {
        !used.contains(at)
            && !key.contains(&column.name)
            && placeholder::can_occur(&column.field.logical_type.to_arrow())
    })
    .map(|(_, (column, _))| column.name.clone())
    .collect()
}

fn quiet_advance(
    context: &PlanContext<'_>,
    rel: &Rel,
    scan: &Scan,
) -> Result<Option<v1::QuietAdvance>> {
    let read = ConnectorRegistry::watermark_advance_when_quiet;
    let (Some(watermark), Some(after_ms)) = (&scan.watermark, option(context, &scan.table, read)?)
    else {
        return Ok(None);
    };
    let delay_ms = properties::delay_of_column_ms(watermark).ok_or_else(|| {
        let message = format!(
            "'{ADVANCE_WHEN_QUIET}' needs a watermark that is the time column or the time column minus a constant \
             interval, such as WATERMARK FOR ts AS ts - INTERVAL '5' SECOND"
        );
        in_table(&scan.table, SqlError::new(message))
    })?;
    let column = rel.columns.get(watermark.column);
    let is_instant = column
        .is_some_and(|column| matches!(column.field.logical_type, LogicalType::TimestampLtz(_)));
    // A connector fills a TIMESTAMP metadata column in UTC, whatever the session's zone is.
    let read = inputs::read_by(scan.projection.get(watermark.column));
    let is_utc = read
        .iter()
        .filter_map(|index| scan.read.get(*index))
        .any(|(column, key)| {
            key.is_some() && matches!(column.field.logical_type, LogicalType::Timestamp(_))
        });
    let time_zone = (context.coercer.time_zone.clone()).filter(|_| !is_instant && !is_utc);
    Ok(Some(v1::QuietAdvance {
        after_ms,
        delay_ms,
        time_zone: time_zone.unwrap_or_default(),
    }))
}

/// What `read` finds in the table's options, which may be there whatever its connector.
fn option<T>(
    context: &PlanContext<'_>,
    table: &Table,
    read: fn(ConnectorRegistry, &str, &Options) -> weir_dataflow::Result<T>,
) -> Result<T> {
    read(context.connectors(), connector(table)?, &table.options)
        .map_err(|error| in_table(table, SqlError::of(error)))
}

/// All columns that records of the external system have. The metadata names the partition columns whose directories would be hidden.
fn physical_schema(context: &PlanContext<'_>, table: &Table) -> arrow::datatypes::Schema {
    let connector = table.options.get("connector");
    let apart = connector.is_some_and(|name| context.connectors().keeps_partitions_apart(name));
    let stored = table
        .columns
        .iter()
        .filter_map(|declared| match &declared.kind {
            ColumnKind::Physical(field)
                if !apart || partition_key(table, &declared.name).is_none() =>
            {
                Some(field.to_field(&declared.name))
            }
            _ => None,
        });
    let keys = table.partitioned_by.iter();
    let hidden = keys.filter(|name| apart && name.starts_with(['.', '_']));
    let hidden = hidden.filter_map(|name| Some((partition_key(table, name)?, name.clone())));
    arrow::datatypes::Schema::new_with_metadata(
        stored.collect::<Vec<_>>(),
        arrow::datatypes::Metadata::from_iter(hidden),
    )
}
