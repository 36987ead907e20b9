//! Upsert keys: columns that identify a row of a relation, and whose changes stay in order through all exchanges.

use datafusion_expr::Expr;
use itertools::Itertools;
use weir_dataflow::agg::LAST_ROW;
use weir_dataflow::types::LogicalType;
use weir_expr::coerce::KNOWN_AS;
use weir_expr::coerce::types::as_decimal;
use weir_proto::v1::JoinKind;

use super::expr::without_sizing;
use super::inputs::as_input_ref;
use super::{Column, Join, JoinShape, KeyedChanges, RankEnd, Rel, RelOp, RelRef, window_firing};
use crate::budget;
use crate::catalog::Table;

/// Joins and repeated columns multiply the keys.
const KEYS_MAX: usize = 16;

/// The columns of one key. Without any, the relation has at most one row.
pub(crate) type Key = Vec<usize>;

/// The preferred key of a relation; `None` if it has none, or a projection has removed it.
pub(crate) fn upsert_key(rel: &Rel) -> Option<Key> {
    upsert_keys(rel).into_iter().next()
}

/// Whether these columns contain a key.
pub(crate) fn is_unique_on(rel: &Rel, columns: &[usize]) -> bool {
    upsert_keys(rel).iter().any(|key| is_within(key, columns))
}

/// The key by which an operator finds the stored row of a retraction, among the rows that have the same `partition`.
pub(crate) fn key_in(rel: &Rel, partition: &[usize]) -> Option<Key> {
    let others = |key: &Key| {
        key.iter()
            .filter(|column| !partition.contains(column))
            .count()
    };
    upsert_keys(rel).into_iter().min_by_key(others)
}

/// All keys of a relation, the preferred one first.
pub(crate) fn upsert_keys(rel: &Rel) -> Vec<Key> {
    budget::charge(1);
    if budget::is_exhausted() {
        return Vec::new();
    }
    let mut keys = match &rel.op {
        RelOp::Scan(scan) if !scan.table.primary_key.is_empty() => {
            Vec::from_iter(primary_key(&scan.table, &rel.columns))
        }
        RelOp::Join(join) => of_join(join),
        RelOp::GroupAggregate(group) => vec![(0..group.keys.len()).collect()],
        RelOp::ChangelogNormalize(_, key, changes) if *changes != KeyedChanges::SeveralRows => {
            vec![key.clone()]
        }
        RelOp::WindowAggregate(_) => window_firing::keys(rel),
        RelOp::Over(over) => staying_in(&over.input, &over.partition),
        RelOp::Sort(sort) => upsert_keys(&sort.input),
        RelOp::Rank(rank) if rank.end == RankEnd::Constant(rank.start) => {
            vec![rank.partition.clone()]
        }
        RelOp::Rank(rank) if rank.with_rank => {
            vec![[&rank.partition[..], &[rank.input.columns.len()]].concat()]
        }
        RelOp::Rank(rank) => staying_in(&rank.input, &rank.partition),
        RelOp::Calc(input, _, projection) => projected(input, projection),
        _ => Vec::new(),
    };
    keys.truncate(KEYS_MAX);
    keys
}

/// For the aggregation that keeps the last row of each sink key: the fields of that ROW that identify it within its group.
pub(crate) fn of_kept_rows(rel: &Rel) -> Option<Key> {
    let (input, keys, fields) = kept_rows(rel)?;
    let columns: Vec<Expr> = keys.iter().chain(fields).cloned().collect();
    let place_in_row = |place: usize| place.checked_sub(keys.len());
    let in_row = |key: Key| -> Key { key.into_iter().filter_map(place_in_row).collect() };
    projected(input, &columns)
        .into_iter()
        .map(in_row)
        .min_by_key(Vec::len)
}

/// If the relation keeps the last row of each sink key: its input, and the expressions of the key and of the other columns.
pub(crate) fn kept_rows(rel: &Rel) -> Option<(&RelRef, &[Expr], &[Expr])> {
    let RelOp::GroupAggregate(group) = &rel.op else {
        return None;
    };
    let RelOp::Calc(input, _, projection) = &group.input.op else {
        return None;
    };
    match (group.aggregates.as_slice(), projection.split_last()?) {
        ([call], (Expr::ScalarFunction(row), keys)) if call.function == LAST_ROW => {
            Some((input, keys, &row.args))
        }
        _ => None,
    }
}

fn is_within(key: &[usize], columns: &[usize]) -> bool {
    key.iter().all(|column| columns.contains(column))
}

/// The input's keys whose rows stay in their partitions. A row that moves is retracted in the old partition and inserted in the
/// new one, in any order, so a consumer that knows it by that key alone could delete it.
fn staying_in(input: &Rel, partition: &[usize]) -> Vec<Key> {
    let mut keys = upsert_keys(input);
    keys.retain(|key| is_within(partition, key));
    keys
}

fn projected(input: &Rel, projection: &[Expr]) -> Vec<Key> {
    let origins: Vec<Option<usize>> = projection.iter().map(preserved_column).collect();
    let mut found = Vec::new();
    for key in upsert_keys(input) {
        let mut choices = vec![Key::new()];
        for column in key {
            budget::charge(1 + origins.len() / 8);
            let places = Vec::from_iter(origins.iter().positions(|at| *at == Some(column)));
            let longer = choices.iter().cartesian_product(&places);
            let longer = longer.map(|(start, place)| [&start[..], &[*place]].concat());
            choices = longer.take(KEYS_MAX).collect();
        }
        found.extend(choices);
    }
    found
}

/// The input column whose different values are different values of the expression.
pub(crate) fn preserved_column(mut expr: &Expr) -> Option<usize> {
    loop {
        expr = match without_sizing(expr) {
            // Casts that may lose something are functions, except for those from BIGINT to DOUBLE.
            Expr::Cast(cast) if !cast.field.data_type().is_floating() => &cast.expr,
            Expr::ScalarFunction(call) => match (call.name(), call.args.as_slice()) {
                (
                    "__cast" | "__implicit_cast" | "__try_cast" | "__legacy_cast",
                    [value, from, to, ..],
                ) if is_injective(&named_type(from)?, &named_type(to)?) => value,
                (KNOWN_AS, [column @ Expr::Column(_), _]) => column,
                _ => return None,
            },
            other => return as_input_ref(other),
        };
    }
}

pub(crate) fn named_type(argument: &Expr) -> Option<LogicalType> {
    weir_expr::type_text::parse(argument.as_literal()?.try_as_str()??)
}

fn is_injective(from: &LogicalType, to: &LogicalType) -> bool {
    use LogicalType as T;
    // The digits before and after the decimal point.
    let digits =
        as_decimal(from).map(|(precision, scale)| (i64::from(precision), i64::from(scale)));
    let digits = digits.map(|(precision, scale)| (precision - scale, scale));
    let characters = match (from, digits) {
        (_, Some((whole, 0))) => Some(whole + 1),
        (_, Some((whole, fraction))) => Some(whole.max(1) + fraction + 2),
        (T::Boolean, _) => Some(5),
        (T::Date, _) => Some(10),
        (T::Timestamp(_), _) => Some(29),
        _ => None,
    };
    match (from, to) {
        (_, T::VarChar(length)) => characters.is_some_and(|needed| needed <= i64::from(*length)),
        (_, T::Decimal(precision, scale)) => digits.is_some_and(|(whole, fraction)| {
            fraction <= i64::from(*scale) && whole <= i64::from(*precision) - i64::from(*scale)
        }),
        (T::Timestamp(from), T::Timestamp(to)) | (T::TimestampLtz(from), T::TimestampLtz(to)) => {
            from <= to
        }
        _ => false,
    }
}

/// Whether a lookup is by the table's whole key, so that a row has at most one partner.
pub(crate) fn finds_one(join: &Join) -> bool {
    let key = unique_key(&join.right).unwrap_or_default();
    join.shape.is_temporal() || (!key.is_empty() && is_within(&key, &join.right_keys))
}

/// For each input of a regular join, whether each of its rows has at most one result, and each result has one of its rows.
pub(crate) fn determining_inputs(join: &Join) -> [bool; 2] {
    let is_unique = [
        is_unique_on(&join.left, &join.left_keys),
        is_unique_on(&join.right, &join.right_keys),
    ];
    determining(join.kind, is_unique)
}

fn determining(kind: JoinKind, [left_is_unique, right_is_unique]: [bool; 2]) -> [bool; 2] {
    match kind {
        JoinKind::Semi | JoinKind::Anti => [true, false],
        JoinKind::Inner => [right_is_unique, left_is_unique],
        JoinKind::Left => [right_is_unique, false],
        JoinKind::Right => [false, left_is_unique],
        JoinKind::Full | JoinKind::Unspecified => [false, false],
    }
}

fn of_join(join: &Join) -> Vec<Key> {
    let mut keys = match join.shape {
        // A lookup keeps the order of its input.
        JoinShape::Lookup(_) if finds_one(join) => return upsert_keys(&join.left),
        // Each row waits for its own time, so an update to an earlier time overtakes its retraction.
        JoinShape::Temporal { left, .. } if join.left.updating => exchanged(
            &upsert_keys(&join.left),
            &[&join.left_keys[..], &[left]].concat(),
        ),
        JoinShape::Temporal { .. } | JoinShape::Current(_) => {
            exchanged(&upsert_keys(&join.left), &join.left_keys)
        }
        JoinShape::Regular => of_regular_join(join),
        JoinShape::Lookup(_) | JoinShape::Window { .. } | JoinShape::Interval(_) => Vec::new(),
    };
    // An empty key would remove the check of a scalar subquery, whose state existing snapshots have.
    keys.retain(|key| !key.is_empty());
    keys
}

/// After an exchange, a row's changes stay in order only while its join key stays the same.
fn exchanged(keys: &[Key], join_key: &[usize]) -> Vec<Key> {
    let widened = |key: &Key| {
        let more = join_key.iter().filter(|column| !key.contains(column));
        key.iter().chain(more).copied().collect()
    };
    keys.iter().map(widened).collect()
}

fn of_regular_join(join: &Join) -> Vec<Key> {
    let (left, right) = (upsert_keys(&join.left), upsert_keys(&join.right));
    let is_unique =
        |keys: &[Key], columns: &[usize]| keys.iter().any(|key| is_within(key, columns));
    let is_unique = [
        is_unique(&left, &join.left_keys),
        is_unique(&right, &join.right_keys),
    ];
    let [by_left, by_right] = determining(join.kind, is_unique);
    let width = join.left.columns.len();
    let shifted = |key: &Key| -> Key { key.iter().map(|column| column + width).collect() };
    let right_join_key = shifted(&join.right_keys);
    let left = exchanged(&left, &join.left_keys);
    let right = exchanged(&right.iter().map(shifted).collect_vec(), &right_join_key);

    let mut keys = Vec::new();
    keys.extend(left.iter().filter(|_| by_left).cloned());
    keys.extend(right.iter().filter(|_| by_right).cloned());
    // In a full join, padded rows of both sides can have only NULL in their keys.
    if keys.is_empty()
        && matches!(
            join.kind,
            JoinKind::Inner | JoinKind::Left | JoinKind::Right
        )
    {
        let (kept, other, implied) = if join.kind == JoinKind::Right {
            (&right, &left, &join.left_keys)
        } else {
            (&left, &right, &right_join_key)
        };
        for (kept, other) in kept.iter().cartesian_product(other) {
            let own = other.iter().filter(|column| !implied.contains(column));
            keys.push(kept.iter().chain(own).copied().collect());
        }
    }
    if join.kind == JoinKind::Inner {
        let partner = |column: &usize| {
            let pairs = join.left_keys.iter().zip(&right_join_key);
            let mut both = pairs.flat_map(|(left, right)| [(left, right), (right, left)]);
            both.find(|(own, _)| *own == column)
                .map_or(*column, |(_, other)| *other)
        };
        let equivalent: Vec<Key> = keys
            .iter()
            .map(|key| key.iter().map(partner).collect())
            .collect();
        keys.extend(equivalent);
    }
    keys
}

/// The columns of which no two rows have the same values at one time.
pub(crate) fn unique_key(rel: &RelRef) -> Option<Vec<usize>> {
    match &rel.op {
        RelOp::Scan(scan) => primary_key(&scan.table, &rel.columns),
        RelOp::Calc(input, _, projection) => {
            let key = unique_key(input)?;
            let place = |column: &usize| {
                let mut columns = projection.iter().map(without_sizing).map(as_input_ref);
                columns.position(|at| at == Some(*column))
            };
            key.iter().map(place).collect()
        }
        RelOp::Over(over) => unique_key(&over.input),
        _ => upsert_key(rel),
    }
}

/// The positions of a table's PRIMARY KEY, if all its columns are there.
pub(crate) fn primary_key(table: &Table, columns: &[Column]) -> Option<Key> {
    let place = |name: &String| columns.iter().position(|column| column.name == *name);
    table.primary_key.iter().map(place).collect()
}
