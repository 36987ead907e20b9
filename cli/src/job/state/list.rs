//! `weir job state ls`: the operators of a snapshot and the tables of each.

use arrow::datatypes::Schema;
use itertools::Itertools as _;
use serde_json::json;
use weir_dataflow::types::LogicalField;
use weir_layout::hosted::is_hosted;
use weir_proto::v1;
use weir_state::SnapshotReader;
use weir_state::reader::OperatorContents;

use crate::job::args::StateLsCommand;
use crate::output::listing::{table, time};

/// The number of rows of each table of an operator.
type Counts = Vec<Option<u64>>;

pub fn run(reader: &SnapshotReader, command: &StateLsCommand) -> anyhow::Result<()> {
    let mut operators = Vec::new();
    for operator in &reader.contents().operators {
        let count = |table| super::read(reader, (operator, table), |_| Ok(true));
        let counts = operator
            .tables
            .iter()
            .map(|table| (!command.no_count).then(|| count(table)).transpose());
        operators.push((operator, counts.collect::<anyhow::Result<_>>()?));
    }
    let text = text(reader, &operators);
    command
        .format
        .print_each(text, operators.iter().map(operator_json))
}

/// `k BIGINT, SUM(price) DOUBLE NOT NULL`
fn columns(schema: &Schema) -> Vec<(String, String)> {
    let of = |field: &arrow::datatypes::FieldRef| {
        let sql_type = LogicalField::from_field(field);
        let sql_type = sql_type.map_or_else(|| field.data_type().to_string(), |t| t.to_string());
        (field.name().clone(), sql_type)
    };
    schema.fields().iter().map(of).collect()
}

fn operator_json((operator, counts): &(&OperatorContents, Counts)) -> serde_json::Value {
    let tables = operator.tables.iter().zip(counts).map(|(table, rows)| {
        let columns = columns(&table.schema).into_iter();
        let columns = columns.map(|(name, sql_type)| json!({ "name": name, "type": sql_type }));
        json!({
            "table": table.name,
            "rows": rows,
            "columns": columns.collect::<Vec<_>>(),
        })
    });
    let tables: Vec<_> = tables.collect();
    json!({
        "operator": operator.uid,
        "name": operator.name,
        "kind": operator.kind,
        "detail": operator.detail,
        "parallelism": operator.parallelism,
        "bytes": operator.bytes,
        "in_flight_rows": operator.in_flight_rows,
        "tables": tables,
    })
}

fn text(reader: &SnapshotReader, operators: &[(&OperatorContents, Counts)]) -> String {
    let manifest = reader.manifest();
    let kind = match manifest.kind() {
        v1::SnapshotKind::Savepoint => "savepoint",
        _ => "checkpoint",
    };
    let (layout, opaque) = if is_hosted(manifest) {
        let version = &manifest.flink_version;
        (format!("Flink {version}"), "serialized by the program")
    } else {
        let count = manifest.max_parallelism;
        (format!("{count} key groups"), "not described")
    };
    let (id, job, job_id) = (manifest.checkpoint_id, &manifest.job_name, &manifest.job_id);
    let created = time(manifest.created_ms);
    let mut shown = table(&[
        "OPERATOR", "KIND", "BYTES", "TABLE", "ROWS", "COLUMNS", "NAME",
    ]);
    for (operator, counts) in operators {
        let kind = match operator.detail.is_empty() {
            true => operator.kind.clone(),
            false => format!("{}, {}", operator.kind, operator.detail),
        };
        let (uid, name, bytes) = (&*operator.uid, &operator.name, operator.bytes.to_string());
        let mut add = |table: &str, rows: Option<u64>, columns: &str| {
            let rows = rows.map_or("-".to_owned(), |rows| rows.to_string());
            shown.add_row([uid, &kind, &bytes, table, &rows, columns, name]);
        };
        if operator.in_flight_rows > 0 {
            add("-", Some(operator.in_flight_rows), "rows in flight");
        }
        if operator.tables.is_empty() && operator.bytes > 0 {
            add("-", None, opaque);
        }
        for (table, rows) in operator.tables.iter().zip(counts) {
            let columns = columns(&table.schema).into_iter();
            let mut columns = columns.map(|(name, sql_type)| format!("{name} {sql_type}"));
            add(&table.name, *rows, &columns.join(", "));
        }
    }
    format!("{kind} {id} of job {job} ({job_id}), {created}, {layout}\n\n{shown}")
}
