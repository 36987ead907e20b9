//! The tables of operators that keep whole rows by key. `weir-operators`' row_store writes them.

use arrow::datatypes::{DataType, Field, Schema};
use weir_dataflow::{Error, Result};
use weir_proto::v1::{self, StateEncoding};

use crate::describe::{
    Placed, VALUE_VERSION, all_fields, constant, field, input_field, input_fields, schema_of,
    stream_table,
};

/// Which rows an operator keeps.
struct Kept<'a> {
    name: &'static str,
    key: &'a [u32],
    /// A key has one row, or any number.
    one: bool,
    /// Of the rows only the keys.
    keys_only: bool,
}

/// What must stay the same.
pub(crate) fn deduplicate_detail(spec: &v1::Deduplicate) -> String {
    let kept = if spec.keep_last { "last" } else { "first" };
    let order = match spec.time_column {
        Some(_) => "event time",
        None => "processing time",
    };
    format!("{kept} row by {order}")
}

/// Whether a row of NULLs says that its key's row was emitted. One that waits and has nothing but NULLs itself has a byte more, which no column
/// reads.
pub(crate) fn tells_waiting_rows(operator: &v1::OperatorDescription) -> bool {
    let waits = v1::Deduplicate {
        time_column: Some(0),
        ..v1::Deduplicate::default()
    };
    operator.kind == "deduplicate" && operator.detail == deduplicate_detail(&waits)
}

pub(crate) fn deduplicate_tables(
    spec: &v1::Deduplicate,
    placed: &Placed<'_>,
) -> Result<Vec<v1::StateTable>> {
    let keys_only = !spec.keep_last && spec.time_column.is_none();
    one_row(&spec.key_columns, keys_only, placed)
}

/// One row of each key.
pub(crate) fn one_row(
    key: &[u32],
    keys_only: bool,
    placed: &Placed<'_>,
) -> Result<Vec<v1::StateTable>> {
    let kept = Kept {
        name: "rows",
        key,
        one: true,
        keys_only,
    };
    Ok(vec![table(&kept, only_input(placed)?)?])
}

/// What must stay the same: another end would need rows that were not kept.
pub(crate) fn rank_detail(spec: &v1::Rank, placed: &Placed<'_>) -> Result<String> {
    let kept = match (spec.input_retracts, spec.end_column) {
        (true, _) => "all rows".to_owned(),
        (false, Some(_)) => "rows up to the bound of the partition".to_owned(),
        (false, None) => format!("rows up to {}", spec.end),
    };
    Ok(format!("{kept} by {}", order_text(&spec.order, placed)?))
}

/// ORDER BY in words.
pub(crate) fn order_text(order: &[v1::SortColumn], placed: &Placed<'_>) -> Result<String> {
    let input = only_input(placed)?;
    let mut keys = Vec::with_capacity(order.len());
    for key in order {
        let direction = if key.descending { "DESC" } else { "ASC" };
        let nulls = if key.nulls_first { "FIRST" } else { "LAST" };
        let name = input_field(input, key.column as usize)?.name();
        keys.push(format!("{name} {direction} NULLS {nulls}"));
    }
    Ok(keys.join(", "))
}

/// Rows that wait for the end of their window. Its times stand in the key, and a number; the rows have them, too.
pub(crate) fn waiting_rows(partition: &[u32], placed: &Placed<'_>) -> Result<Vec<v1::StateTable>> {
    let input = only_input(placed)?;
    input_fields(input, partition)?;
    Ok(vec![stream_table("rows", 0, all_fields(input), partition)])
}

/// Rows of partitions, any number of each.
pub(crate) fn all_rows(partition: &[u32], placed: &Placed<'_>) -> Result<Vec<v1::StateTable>> {
    let kept = Kept {
        name: "rows",
        key: partition,
        one: false,
        keys_only: false,
    };
    Ok(vec![table(&kept, only_input(placed)?)?])
}

/// The versions of the right table's rows, and the left rows that wait.
pub(crate) fn temporal_join_tables(
    spec: &v1::TemporalJoin,
    placed: &Placed<'_>,
) -> Result<Vec<v1::StateTable>> {
    let ([left, right], Some(join)) = (placed.inputs.as_slice(), &spec.join) else {
        return Err(Error::Config("a join has two inputs".to_owned()));
    };
    let mut versions = all_fields(right);
    versions.push(Field::new("$deleted", DataType::Boolean, false));
    let kept = Kept {
        name: "versions",
        key: &join.right_keys,
        one: false,
        keys_only: false,
    };
    let mut waiting = all_fields(left);
    if join.left_retracts {
        waiting.push(Field::new("$kind", DataType::Int8, false));
        waiting.push(Field::new("$number", DataType::Int64, false));
    }
    Ok(vec![
        table(&kept, &Schema::new(versions))?,
        stream_table("pending", 1, waiting, &join.left_keys),
    ])
}

fn only_input<'a>(placed: &'a Placed<'_>) -> Result<&'a Schema> {
    placed.input("an operator has no input")
}

/// The key's columns, then the others.
fn table(kept: &Kept<'_>, input: &Schema) -> Result<v1::StateTable> {
    let key = kept.key;
    let mut columns = input_fields(input, key)?;
    if !kept.keys_only {
        let rest = (0..input.fields().len()).filter(|column| !key.contains(&(*column as u32)));
        // A row that was emitted may be kept as NULLs.
        columns.extend(rest.map(|column| input.field(column).clone().with_nullable(true)));
    }
    let rest = columns.len() - key.len();
    Ok(v1::StateTable {
        name: kept.name.to_owned(),
        number: 0,
        key: match kept.one {
            true => vec![field(StateEncoding::RowKey, key.len())],
            false => vec![
                field(StateEncoding::SizedRowKey, key.len()),
                field(StateEncoding::Ignored, 0),
            ],
        },
        value: vec![constant(VALUE_VERSION), field(StateEncoding::RowKey, rest)],
        schema: schema_of(columns),
        key_columns: (0..key.len() as u32).collect(),
    })
}
