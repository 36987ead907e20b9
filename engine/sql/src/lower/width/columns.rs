//! Which input columns each kind of operator can take in a wider type than their declared one.

use itertools::{chain, izip};
use weir_dataflow::agg::{SQUARED_DISTANCES, UNREAD_SUM, Variance};
use weir_expr::width::Width;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

/// The widths in which an operator takes the columns of each input that has the `given` ones.
pub(super) fn taken(kind: &Kind, mut given: Vec<Vec<Width>>) -> Vec<Vec<Width>> {
    let limits = izip!(0.., &given).map(|(input, widths)| capacities(kind, input, widths.len()));
    let limits = Vec::from_iter(limits);
    let coupled = coupled(kind);
    let widest = coupled.iter().map(|(input, at)| given[*input][*at]).max();
    let limit = coupled.iter().map(|(input, at)| limits[*input][*at]).min();
    for (input, at) in coupled {
        given[input][at] = widest.min(limit).unwrap_or_default();
    }
    for (width, limit) in given.iter_mut().flatten().zip(limits.concat()) {
        *width = limit.min(*width);
    }
    given
}

/// The most that an operator can take in each of the `count` columns of an input.
pub(super) fn capacities(kind: &Kind, input: u32, count: usize) -> Vec<Width> {
    if matches!(kind, Kind::Calc(_)) {
        return vec![Width::Full; count];
    }
    let Some(narrow) = narrow_columns(kind, input) else {
        return vec![Width::Declared; count];
    };
    let mut widths = vec![Width::Stored; count];
    for column in narrow {
        widths[column as usize] = Width::Declared;
    }
    widths
}

/// The columns that need their declared types, because those are visible or their stored form cannot be migrated. `None` if all do.
fn narrow_columns(kind: &Kind, input: u32) -> Option<Vec<u32>> {
    let of_input = |left: &[u32], right: &[u32]| if input == 0 { left } else { right }.to_vec();
    Some(match kind {
        Kind::Join(_) | Kind::MultiJoin(_) | Kind::IntervalJoin(_) => Vec::new(),
        Kind::Sort(_) | Kind::WindowAssign(_) => Vec::new(),
        Kind::WindowJoin(spec) => of_input(&spec.left_keys, &spec.right_keys),
        Kind::TemporalJoin(spec) => {
            let join = spec.join.as_ref()?;
            of_input(&join.left_keys, &join.right_keys)
        }
        Kind::LookupJoin(spec) => spec.left_keys.clone(),
        Kind::GroupAggregate(spec) if spec.phase() == Phase::Global => Vec::new(),
        Kind::WindowAggregate(spec) if spec.phase() == Phase::Global => Vec::new(),
        Kind::GroupAggregate(spec) => narrow_arguments(&spec.aggregates).collect(),
        Kind::WindowAggregate(spec) if has_fixed_state(spec) => return None,
        Kind::WindowAggregate(spec) => {
            chain(spec.key_columns.clone(), narrow_arguments(&spec.aggregates)).collect()
        }
        Kind::OverAggregate(spec) => {
            let calls = spec.calls.iter().flat_map(|over| &over.call);
            chain(spec.partition_columns.clone(), narrow_arguments(calls)).collect()
        }
        Kind::Rank(spec) => chain(spec.partition_columns.clone(), spec.end_column).collect(),
        Kind::WindowRank(spec) => spec.partition_columns.clone(),
        Kind::Deduplicate(spec) => spec.key_columns.clone(),
        Kind::ChangelogNormalize(spec) => spec.key_columns.clone(),
        Kind::Unnest(spec) => vec![spec.collection],
        Kind::PythonCalc(spec) => python_arguments(&spec.calls),
        Kind::PythonCorrelate(spec) => python_arguments(spec.call.as_slice()),
        _ => return None,
    })
}

fn narrow_arguments<'a>(
    calls: impl IntoIterator<Item = &'a v1::AggregateCall>,
) -> impl Iterator<Item = u32> {
    let calls = calls.into_iter().filter(|call| !gives_number(call));
    calls.flat_map(|call| call.arguments.iter().copied())
}

/// Whether a call of numbers gives a number, and no collection or result of user code.
fn gives_number(call: &v1::AggregateCall) -> bool {
    const FUNCTIONS: [&str; 11] = [
        "COUNT",
        "SUM",
        "AVG",
        "MIN",
        "MAX",
        "FIRST_VALUE",
        "LAST_VALUE",
        "LAG",
        "LEAD",
        SQUARED_DISTANCES,
        UNREAD_SUM,
    ];
    FUNCTIONS.contains(&call.function.as_str()) || Variance::of(&call.function).is_some()
}

/// Whether it is a session window that stores entries which no migration knows.
fn has_fixed_state(spec: &v1::WindowAggregate) -> bool {
    let has_entries = |call: &v1::AggregateCall| call.distinct || !gives_number(call);
    spec.window.unwrap_or_default().kind() == v1::WindowKind::Session
        && (spec.input_retracts || spec.aggregates.iter().any(has_entries))
}

fn python_arguments(calls: &[v1::PythonCall]) -> Vec<u32> {
    Vec::from_iter(calls.iter().flat_map(|call| &call.arguments).copied())
}

/// The columns that must have one width, each with its input: the keys of a join, or the values and defaults of LAG.
fn coupled(kind: &Kind) -> Vec<(usize, usize)> {
    let inputs: Vec<Vec<u32>> = match kind {
        Kind::Join(join)
        | Kind::IntervalJoin(v1::IntervalJoin {
            join: Some(join), ..
        }) => vec![join.left_keys.clone(), join.right_keys.clone()],
        Kind::MultiJoin(spec) => spec.inputs.iter().map(|it| it.keys.clone()).collect(),
        Kind::OverAggregate(spec) => {
            let calls = spec.calls.iter().flat_map(|over| &over.call);
            let pairs = calls.filter(|call| call.arguments.len() > 1);
            vec![pairs.flat_map(|call| call.arguments.clone()).collect()]
        }
        _ => Vec::new(),
    };
    let placed = |(input, columns): (usize, Vec<u32>)| {
        columns.into_iter().map(move |at| (input, at as usize))
    };
    inputs.into_iter().enumerate().flat_map(placed).collect()
}

/// The condition of an operator that passes its input on. It reads the columns of all inputs side by side.
pub(super) fn condition(kind: &mut Kind) -> Option<&mut v1::Expr> {
    match kind {
        Kind::Join(join) => join.condition.as_mut(),
        Kind::IntervalJoin(spec) => spec.join.as_mut()?.condition.as_mut(),
        Kind::TemporalJoin(spec) => spec.join.as_mut()?.condition.as_mut(),
        Kind::WindowJoin(spec) => spec.condition.as_mut(),
        Kind::MultiJoin(spec) => spec.condition.as_mut(),
        Kind::LookupJoin(spec) => spec.condition.as_mut(),
        Kind::Unnest(spec) => spec.condition.as_mut(),
        _ => None,
    }
}
