//! Tables whose connector is in a jar: which ones they are, and what the JVM says about them.

use std::collections::BTreeSet;

use weir_connectors_api::{
    Accepts, INSTALLABLE_CONNECTORS, SinkDescription, SourceDescription, check_jar_options,
};
use weir_dataflow::types::LogicalType;
use weir_proto::v1;
use weir_proto::v1::jar_table_description::Changes;
use weir_proto::v1::java_answer::Result as Outcome;
use weir_proto::v1::java_question::Subject;
use xxhash_rust::xxh3::xxh3_128;

use crate::bind::scan::watermark_inputs;
use crate::catalog::iceberg::ICEBERG;
use crate::catalog::{ColumnKind, Path, Table, definition};
use crate::context::PlanContext;
use crate::error::Result;
use crate::jars;
use crate::java::unsupported;
use crate::rel::table::{connector, in_table, invalid_table};
use crate::statement::{CATALOG, DATABASE};

/// The options that say which data a table is. Hosts are left out, as for built-in connectors,
/// because they change while the data stays the same. UIDs depend on this list, so it must not change.
const LOCATORS: [&str; 21] = [
    "base-namespace",
    "branch",
    "catalog-database",
    "catalog-table",
    "collection",
    "database",
    "database-name",
    "index",
    "path",
    "queue",
    "schema-name",
    "slot.name",
    "stream",
    "stream.arn",
    "table",
    "table-name",
    "table.identifier",
    "topic",
    "topic-pattern",
    "topics",
    "warehouse",
];

/// Built-in sinks that scripts of earlier releases load from jars. Their snapshots have the state of the jar's operators.
const ALSO_IN_JARS: [&str; 7] = [
    "elasticsearch-7",
    "elasticsearch-8",
    "http-async-sink",
    "http-sink",
    "opensearch",
    "opensearch-2",
    "opensearch-3",
];

/// Whether a jar's connector reads the table.
pub(in crate::bind) fn reads(context: &PlanContext<'_>, table: &Table) -> bool {
    match connector(table) {
        Ok(ICEBERG) => context.class_path.can_ask(),
        name => name.is_ok_and(|name| may_provide(context, name)),
    }
}

/// Whether a jar's connector writes the table.
pub(in crate::bind) fn writes(context: &PlanContext<'_>, table: &Table) -> bool {
    match connector(table) {
        Ok(ICEBERG) => names_jar_of(context, ICEBERG),
        Ok(name) if ALSO_IN_JARS.contains(&name) => has_sink(context, name),
        name => name.is_ok_and(|name| may_provide(context, name)),
    }
}

/// Whether one of the session's jars has the connector, whatever its file is called. A table without options contacts no system.
fn has_sink(context: &PlanContext<'_>, connector: &str) -> bool {
    if !context.class_path.can_ask() || context.class_path.paths.is_empty() {
        return false;
    }
    let probe = v1::JarTable {
        path: [CATALOG, DATABASE, "probe"].map(str::to_owned).into(),
        elements: "n INT".to_owned(),
        columns: vec!["n".to_owned()],
        options: [("connector".to_owned(), connector.to_owned())].into(),
        is_sink: true,
        ..Default::default()
    };
    let missing = format!("Could not find any factory for identifier '{connector}'");
    let answer = context.class_path.ask(Subject::Table(probe), None);
    !answer.is_err_and(|error| error.message.contains(&missing))
}

/// Whether a connector is not built in, but the JVM may have it.
pub(in crate::bind) fn may_provide(context: &PlanContext<'_>, connector: &str) -> bool {
    context.class_path.can_ask()
        && (!context.class_path.paths.is_empty() || INSTALLABLE_CONNECTORS.contains(&connector))
        && context.connectors().names().all(|name| name != connector)
}

fn names_jar_of(context: &PlanContext<'_>, connector: &str) -> bool {
    context
        .class_path
        .paths
        .iter()
        .any(|path| jars::is_connector(path, connector))
}

/// Asks about a scan of all columns, so that all queries of a table share one answer.
pub(in crate::bind) fn source(
    context: &PlanContext<'_>,
    table: &Table,
    path: &Path,
) -> Result<v1::Jar> {
    let mut scanned = table.clone();
    let needed = if context.options.is_batch() {
        scanned.watermark = None;
        BTreeSet::new()
    } else {
        watermark_inputs(context, table).map_err(|error| in_table(table, error))?
    };
    scanned.columns.retain(|column| {
        !matches!(column.kind, ColumnKind::Computed(_)) || needed.contains(&column.name)
    });
    let jar = describe(context, table, question(context, &scanned, path))?;
    if context.options.is_batch()
        && !(SourceDescription::of_jar(&jar).bounded && changes(&jar) == Changes::Inserts)
    {
        let what = "batch mode with an unbounded or updating source from a jar";
        return Err(in_table(table, unsupported(what)));
    }
    Ok(jar)
}

pub(in crate::bind) fn sink(
    context: &PlanContext<'_>,
    table: &Table,
    path: &Path,
    has_updates: bool,
) -> Result<v1::Jar> {
    if context.options.is_batch() {
        let what = "batch mode or INSERT OVERWRITE with a sink from a jar";
        return Err(in_table(table, unsupported(what)));
    }
    let mut written = table.clone();
    written.watermark = None;
    written.columns.retain(|column| {
        matches!(
            column.kind,
            ColumnKind::Physical(_)
                | ColumnKind::Metadata {
                    is_virtual: false,
                    ..
                }
        )
    });
    let question = v1::JarTable {
        is_sink: true,
        has_updates,
        ..question(context, &written, path)
    };
    describe(context, table, question)
}

fn question(context: &PlanContext<'_>, table: &Table, path: &Path) -> v1::JarTable {
    let columns = table.columns.iter();
    let stored = columns.filter(|column| !matches!(column.kind, ColumnKind::Computed(_)));
    v1::JarTable {
        path: path.full_name(),
        elements: definition::table_elements(table, None, |expr| expr.text.clone()).join(", "),
        partitioned_by: table.partitioned_by.clone(),
        options: table.options.clone(),
        columns: stored.map(|column| column.name.clone()).collect(),
        settings: context.class_path.settings.clone(),
        ..Default::default()
    }
}

fn describe(context: &PlanContext<'_>, table: &Table, question: v1::JarTable) -> Result<v1::Jar> {
    let name = connector(table)?;
    refuse_uuids(table, &question.columns)?;
    check_jar_options(&question, context.local_paths)
        .map_err(|error| invalid_table(table, error))?;
    let is_installed = INSTALLABLE_CONNECTORS.contains(&name) && !names_jar_of(context, name);
    let outcome = context.class_path.ask(
        Subject::Table(question.clone()),
        is_installed.then_some(name),
    );
    match outcome.map_err(|error| in_table(table, error))? {
        Some(Outcome::Table(description)) if is_complete(&description) => Ok(v1::Jar {
            uid: uid(table, name, question.is_sink),
            table: Some(question),
            description: Some(description),
        }),
        _ => Err(invalid_table(
            table,
            "the JVM's answer has no valid description of it",
        )),
    }
}

/// The hosted releases of Flink do not have the type.
fn refuse_uuids(table: &Table, stored: &[String]) -> Result<()> {
    for column in table
        .columns
        .iter()
        .filter(|column| stored.contains(&column.name))
    {
        if let ColumnKind::Physical(field) | ColumnKind::Metadata { field, .. } = &column.kind
            && field.logical_type.contains(&LogicalType::Uuid)
        {
            let reason = format!(
                "a connector from a jar does not support the type UUID of column '{}'; declare it as STRING or BINARY(16), and convert it with CAST",
                column.name
            );
            return Err(invalid_table(table, reason));
        }
    }
    Ok(())
}

fn is_complete(description: &v1::JarTableDescription) -> bool {
    let vertices = &description.vertices;
    let leads_on =
        |edge: &v1::JarEdge| edge.source < edge.target && (edge.target as usize) < vertices.len();
    description.changes() != Changes::Unspecified
        && !vertices.is_empty()
        && vertices.iter().all(|vertex| !vertex.operators.is_empty())
        && description.edges.iter().all(leads_on)
}

/// Snapshots depend on it, so its computation must not change.
fn uid(table: &Table, connector: &str, is_sink: bool) -> String {
    let mut identity = connector.to_owned();
    // The options of another connector may have no known locator.
    if !matches!(
        connector,
        "iceberg" | "mysql-cdc" | "paimon" | "postgres-cdc"
    ) {
        identity.extend(["\n", table.name.as_str()]);
    }
    for key in LOCATORS {
        if let Some(value) = table.options.get(key) {
            identity.extend(["\n", key, "=", value.trim().trim_end_matches('/')]);
        }
    }
    let role = if is_sink { "sink" } else { "source" };
    format!("{role}-{:032x}", xxh3_128(identity.as_bytes()))
}

fn changes(jar: &v1::Jar) -> Changes {
    jar.description
        .as_ref()
        .map_or(Changes::Unspecified, v1::JarTableDescription::changes)
}

/// The rows of a key go through one subtask, so that they reach the connector in order.
pub(in crate::bind) fn sink_description(jar: &v1::Jar, key: &[usize]) -> SinkDescription {
    let accepts = match changes(jar) {
        Changes::Unspecified | Changes::Inserts => Accepts::InsertOnly,
        Changes::Upserts => Accepts::Upsert,
        Changes::All => Accepts::All,
    };
    SinkDescription {
        gathered_by: (!key.is_empty()).then(|| key.to_vec()),
        ..SinkDescription::new(accepts)
    }
}
