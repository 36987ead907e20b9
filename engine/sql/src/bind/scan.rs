//! Tables as relations: physical and metadata columns are read, computed ones are projected, the watermark is attached.

use std::collections::BTreeSet;
use std::sync::Arc;

use sqlparser::ast::ObjectName;
use weir_connectors_api::SourceDescription;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1::Jar;

use super::expr::Analyzer;
use super::java::table;
use super::query::Binder;
use super::scope::Scope;
use super::{call, changelog_normalize, history, nested_enforcer, source_watermark};
use crate::catalog::{ColumnKind, Table, iceberg};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::computed::{Deferred, inputs_of};
use crate::rel::exceeding;
use crate::rel::expr::column;
use crate::rel::inputs::input_ref;
use crate::rel::table::{
    connector, in_table, invalid_table, key_places, partition_key, read_schema,
};
use crate::rel::{
    Column, KeyedChanges, Rel, RelOp, RelRef, Scan, ScanWatermark, TimeAttribute, is_bounded,
    note_own_scales, python,
};

impl Binder<'_> {
    /// A table under the name by which a query has it.
    pub(super) fn read(&self, table: &Table, name: &ObjectName) -> Result<RelRef> {
        let context = self.context;
        let is_batch = context.options.is_batch();
        let is_in_jar = table::reads(context, table);
        if !is_batch && !is_in_jar {
            source_watermark::refuse(table).map_err(|error| error.at(name))?;
        }
        let readable = nested_enforcer::readable(table, context.nested_enforcer());
        let path = self.catalog.path(name)?;
        let context = &context.within(&path.space);
        let rel = if is_in_jar {
            iceberg::with_catalog_options(self.catalog, &path, readable).and_then(|table| {
                let jar = table::source(context, &table, &path)?;
                scan(context, &table, Some(jar))
            })
        } else {
            scan(context, &readable, None)
        };

        // Positions in a table's expressions and in a view's query are of another statement.
        let rel = rel.map_err(|error| error.unlocated().at(name))?;
        if is_batch && !is_bounded(&rel) {
            return Err(SqlError::new(format!(
                "Querying an unbounded table '{}' in batch mode is not allowed. The table source is unbounded.",
                table.name
            ))
            .at(name));
        }
        Ok(rel)
    }
}

/// The table with the content of its formats' schema files in its options, so that task managers do not need the files.
pub(super) fn with_embedded_schemas(context: &PlanContext<'_>, table: &Table) -> Result<Table> {
    let options = context
        .connectors()
        .embed_schemas(&table.options, context.local_paths)
        .map_err(|error| invalid_table(table, error))?;
    Ok(Table {
        options,
        ..table.clone()
    })
}

/// The table as its native source or sink sees it. Partitions and formats are up to a jar's connector.
pub(super) fn for_operator(
    context: &PlanContext<'_>,
    table: &Table,
    jar: Option<&Jar>,
) -> Result<Table> {
    if jar.is_none() {
        return with_embedded_schemas(context, table);
    }
    Ok(Table {
        partitioned_by: Vec::new(),
        ..table.clone()
    })
}

/// The names of the columns from which Flink computes the watermark of a jar's table.
pub(super) fn watermark_inputs(
    context: &PlanContext<'_>,
    table: &Table,
) -> Result<BTreeSet<String>> {
    let (columns, projection, watermark) = resolve(context, table, &stored_columns(table, true))?;
    let mut names = BTreeSet::new();
    for place in watermark.iter().flat_map(inputs_of) {
        python::refuse(
            &projection[place],
            "the watermark of a connector from a jar",
        )?;
        names.insert(columns[place].name.clone());
    }
    Ok(names)
}

/// The relation that a table is when it is read.
fn scan(context: &PlanContext<'_>, table: &Table, jar: Option<Jar>) -> Result<RelRef> {
    let table = &for_operator(context, table, jar.as_ref())?;
    let read = stored_columns(table, true);
    let schema = read_schema(&read);
    let key = key_places(table, &schema);
    let description = match &jar {
        Some(jar) => SourceDescription::of_jar(jar),
        None => context
            .connectors()
            .describe_source(connector(table)?, &table.options, &schema, &key)
            .map_err(|error| invalid_table(table, error))?,
    };
    let history = history::of(context, table)?;
    if history.is_some() && jar.is_some() {
        let message = "'scan.history.table' is not supported for a connector from a jar";
        return Err(invalid_table(table, message));
    }
    let (mut columns, mut projection, mut watermark) = resolve(context, table, &read)?;
    let changes = changelog_normalize::changes_of(context, table, &description, jar.is_some())?;
    let deferred = if changes == Some(KeyedChanges::Events) {
        Deferred::take_stable(&mut columns, &mut projection, watermark.as_mut())
    } else {
        Deferred::take(&mut columns, &mut projection, watermark.as_mut())
    };
    let mut scan = Rel {
        op: RelOp::Scan(Scan {
            watermark,
            bounded: description.bounded,
            history,
            jar: jar.map(Arc::new),
            ..Scan::new(table.clone(), read, projection)
        }),
        columns,
        window: None,
        updating: description.emits_updates || description.emits_upserts,
    };
    exceeding::note(&scan.op, &mut scan.columns);
    let rel = match changes {
        Some(changes) => changelog_normalize::over(table, scan, changes)?,
        None => Arc::new(scan),
    };
    Ok(match deferred {
        Some(deferred) => deferred.over(rel),
        None => rel,
    })
}

/// Whether a processing-time join asks the connector for rows. A keyed table that changes is read instead if its options allow no lookup,
/// as with files in a CDC format.
pub(super) fn is_looked_up(context: &PlanContext<'_>, table: &Table, connector: &str) -> bool {
    let (connectors, schema) = (
        context.connectors(),
        read_schema(&stored_columns(table, true)),
    );
    let key = key_places(table, &schema);
    let places = Vec::from_iter(key.iter().map(|place| *place as usize));
    let must_be_read = || {
        let source = connectors.describe_source(connector, &table.options, &schema, &key);
        let lookup = connectors.describe_lookup(connector, &table.options, &schema, &places);
        source.is_ok_and(|source| source.emits_updates || !source.bounded) && lookup.is_err()
    };
    connectors.looks_up(connector) && (key.is_empty() || !must_be_read())
}

/// The relation that a table is when its rows are looked up by key. Whether they can be is known when the keys are.
pub(super) fn looked_up(context: &PlanContext<'_>, table: &Table) -> Result<RelRef> {
    let mut read = stored_columns(table, true);
    if !context
        .connectors()
        .keeps_partitions_apart(connector(table)?)
    {
        // The records contain their partition columns, so these can be lookup keys.
        for (column, metadata) in &mut read {
            metadata.take_if(|key| partition_key(table, &column.name).as_ref() == Some(key));
        }
    }
    let (mut columns, projection, _) = resolve(context, table, &read)?;
    for expr in &projection {
        python::refuse(expr, "a computed column of a lookup table")
            .map_err(|error| in_table(table, error.unlocated()).hint("call it after the join"))?;
    }
    columns.iter_mut().for_each(|column| column.time = None);
    let scan = Scan {
        looked_up: true,
        ..Scan::new(table.clone(), read, projection)
    };
    Ok(Rel::new(RelOp::Scan(scan), columns, None))
}

/// The columns of a table with the types of the computed ones.
pub(crate) fn table_schema(context: &PlanContext<'_>, table: &Table) -> Result<Vec<Column>> {
    Ok(resolve(context, table, &stored_columns(table, true))?.0)
}

/// Refuses a table that could be neither read, written nor looked up. A jar's connector is not asked.
pub(crate) fn check_options(context: &PlanContext<'_>, table: &Table) -> Result<()> {
    let name = connector(table)?;
    if name == iceberg::ICEBERG || table::may_provide(context, name) {
        return Ok(());
    }
    let table = &with_embedded_schemas(context, table)?;
    let uses = [true, false].map(|is_read| {
        let schema = read_schema(&stored_columns(table, is_read));
        let key = key_places(table, &schema);
        (schema, key)
    });
    let connectors = context.connectors();
    (connectors.check_any_use(name, &table.options, uses))
        .and_then(|()| connectors.check_spelling(name, &table.options))
        .map_err(|error| invalid_table(table, error))
}

/// The physical and metadata columns, each with its metadata key.
pub(super) fn stored_columns(table: &Table, with_virtual: bool) -> Vec<(Column, Option<String>)> {
    let read = table.columns.iter().filter_map(|declared| {
        let (field, metadata) = match &declared.kind {
            ColumnKind::Physical(field) => (field, partition_key(table, &declared.name)),
            ColumnKind::Metadata { is_virtual, .. } if *is_virtual && !with_virtual => return None,
            ColumnKind::Metadata { field, key, .. } => (field, Some(key.clone())),
            ColumnKind::Computed(_) => return None,
        };
        Some((column(&declared.name, field.clone()), metadata))
    });
    read.collect()
}

type Resolved = (
    Vec<Column>,
    Vec<datafusion_expr::Expr>,
    Option<ScanWatermark>,
);

fn resolve(
    context: &PlanContext<'_>,
    table: &Table,
    read: &[(Column, Option<String>)],
) -> Result<Resolved> {
    let read: Vec<Column> = read.iter().map(|(column, _)| column.clone()).collect();
    let scope = Scope::of_relation(Some(&table.name), &read);
    let mut analyzer = Analyzer::new(context, &scope, "a computed column")?;
    let mut columns = Vec::with_capacity(table.columns.len());
    let mut projection = Vec::with_capacity(table.columns.len());
    // The columns that are read are the others, in the same order.
    let mut read = read.iter().enumerate();
    for declared in &table.columns {
        if let ColumnKind::Computed(expr) = &declared.kind {
            let (typed, field) = analyzer.typed(&expr.tree)?;
            let mut computed = column(&declared.name, field);
            computed.time = call::is_proctime(&expr.tree).then_some(TimeAttribute::Proctime);
            columns.push(computed);
            projection.push(typed);
        } else if let Some((index, column)) = read.next() {
            columns.push(column.clone());
            projection.push(input_ref(index));
        }
    }
    note_own_scales(&mut columns, &projection, &scope.row());
    let watermark = watermark(context, table, &mut columns)?;
    Ok((columns, projection, watermark))
}

fn watermark(
    context: &PlanContext<'_>,
    table: &Table,
    columns: &mut [Column],
) -> Result<Option<ScanWatermark>> {
    let Some(declared) = &table.watermark else {
        return Ok(None);
    };
    let Some(index) = columns.iter().position(|c| c.name == declared.column) else {
        return Err(in_table(
            table,
            SqlError::unknown_name(format!(
                "unknown column '{}' in WATERMARK FOR",
                declared.column
            )),
        ));
    };
    let scope = Scope::of_relation(Some(&table.name), columns);
    let written = source_watermark::expression(declared);
    let (expr, field) = Analyzer::new(context, &scope, "WATERMARK")?.typed(&written)?;
    for (what, field) in [("column", &columns[index].field), ("expression", &field)] {
        if !is_time(field) {
            return Err(invalid_table(
                table,
                format!(
                    "the watermark {what} must be TIMESTAMP(p) or TIMESTAMP_LTZ(p) with p from 0 \
                     to 3, but is {}",
                    field.logical_type
                ),
            ));
        }
    }
    columns[index].time = Some(TimeAttribute::Rowtime);
    Ok(Some(ScanWatermark {
        column: index,
        expr,
    }))
}

fn is_time(field: &LogicalField) -> bool {
    matches!(
        field.logical_type,
        LogicalType::Timestamp(0..=3) | LogicalType::TimestampLtz(0..=3)
    )
}
