//! SESSION in front of anything but the aggregation by its own sessions. What session a row is in is known only when that has ended: an
//! aggregation collects its rows, and UNNEST gives them out with the window.

use datafusion_expr::Expr;
use weir_proto::v1::WindowKind;

use crate::error::Result;
use crate::rel::expr::{column, scalar, type_of};
use crate::rel::inputs::input_ref;
use crate::rel::walk::with_inputs;
use crate::rel::{
    Aggregate, Column, Rel, RelOp, RelRef, Unnest, Window, WindowAggregate, WindowColumns,
    WindowProperty, WindowSource, aggregate, expr_schema,
};

/// Bounds of a window as columns behind a row: start, end, time.
const PROPERTIES: [WindowProperty; 3] = [
    WindowProperty::Start,
    WindowProperty::End,
    WindowProperty::Time,
];

/// The relation with operators for each SESSION that no aggregation has taken in. Those of updates stay, and are refused
/// when they become operators.
///
/// # Errors
/// If an expression can't be typed, which naming it has ruled out before.
pub(super) fn collect(rel: &RelRef) -> Result<RelRef> {
    let inputs: Result<Vec<RelRef>> = rel.inputs().into_iter().map(collect).collect();
    let rel = with_inputs(rel, inputs?);
    match &rel.op {
        RelOp::WindowAssign { input, window }
            if window.kind == WindowKind::Session && !input.updating =>
        {
            given_out(&rel, input, window)
        }
        _ => Ok(rel),
    }
}

/// The rows of ended sessions, as `assigned` describes them: the input's columns, then the window's.
fn given_out(assigned: &Rel, input: &RelRef, window: &Window) -> Result<RelRef> {
    let width = input.columns.len();
    let collected = collected(assigned, input, window)?;
    let rows = window.partition.len();
    let elements = input.columns.iter().map(|of_input| {
        let mut element = of_input.without_time();
        element.field.nullable = true;
        element
    });
    let columns: Vec<Column> = collected.columns.iter().cloned().chain(elements).collect();
    let first_element = collected.columns.len();
    let bounds = collected.window;
    let op = RelOp::Unnest(Unnest::plain(collected, rows));
    let unnested = Rel::new(op, columns, bounds);
    let bounds = rows + 1..rows + 1 + PROPERTIES.len();
    let row = first_element..first_element + width;
    let op = RelOp::Calc(unnested, None, row.chain(bounds).map(input_ref).collect());
    Ok(Rel::new(op, assigned.columns.clone(), assigned.window))
}

/// A row for each session: the columns of PARTITION BY, an ARRAY of its rows, the window.
fn collected(assigned: &Rel, input: &RelRef, window: &Window) -> Result<RelRef> {
    let width = input.columns.len();
    let keys = window.partition.len();
    let row = scalar("ROW", (0..width).map(input_ref).collect())?;
    let row_field = type_of(&row, &expr_schema(&input.columns)?)?;
    let rows_field = aggregate::result_type("ARRAY_AGG", std::slice::from_ref(&row_field), false)?;
    let partition = window.partition.iter().copied();
    let mut projection: Vec<Expr> = partition.clone().map(input_ref).collect();
    projection.extend([row, input_ref(window.time_column)]);
    let mut columns = Vec::from_iter(partition.map(|at| input.columns[at].without_time()));
    let mut before = columns.clone();
    before.extend([
        column("$row", row_field),
        input.columns[window.time_column].clone(),
    ]);
    columns.push(column("$rows", rows_field));
    columns.extend_from_slice(&assigned.columns[width..]);
    let bounds = assigned.window.map(|window| WindowColumns {
        start: Some(keys + 1),
        end: Some(keys + 2),
        time: Some(keys + 3),
        row_time: None,
        ..window
    });
    let op = WindowAggregate {
        input: Rel::calc(input.clone(), None, projection, before),
        window: WindowSource::Assign(Window {
            time_column: keys + 1,
            partition: Vec::new(),
            ..window.clone()
        }),
        keys: (0..keys).collect(),
        aggregates: vec![Aggregate::plain("ARRAY_AGG", vec![keys])],
        properties: PROPERTIES.to_vec(),
    };
    Ok(Rel::new(RelOp::WindowAggregate(op), columns, bounds))
}
