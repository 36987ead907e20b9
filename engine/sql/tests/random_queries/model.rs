//! What a query gives by definition, computed from whole tables.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::expr::Call;
use super::query::{Frame, Join, Key, Op, Query};
use super::tables::{COLUMNS, Contents, EVENTS};
use super::value::{Row, Value};

/// The rows that sort alike, by these columns.
fn groups<'a>(rows: &'a [Row], by: &[usize]) -> BTreeMap<Vec<Value>, Vec<&'a Row>> {
    let mut groups: BTreeMap<Vec<Value>, Vec<&Row>> = BTreeMap::new();
    for row in rows {
        let key = by.iter().map(|column| row[*column].clone()).collect();
        groups.entry(key).or_default().push(row);
    }
    groups
}

fn with<'a>(row: &Row, calls: &[Call], frame: impl Iterator<Item = &'a Row> + Clone) -> Row {
    let values = calls.iter().map(|call| call.value(frame.clone()));
    row.iter().cloned().chain(values).collect()
}

impl Query {
    /// What the query gives of these tables.
    pub fn rows(&self, contents: &Contents) -> Vec<Row> {
        let events = || {
            let mut events = contents.get(EVENTS).cloned().unwrap_or_default();
            events.sort_by(|a, b| a[3].cmp(&b[3]));
            events
        };
        match &self.op {
            Op::Table(name) => {
                let rows = contents.get(name).into_iter().flatten();
                rows.map(|row| row[..COLUMNS.len()].to_vec()).collect()
            }
            Op::Captured(name) => contents.get(name).cloned().unwrap_or_default(),
            Op::Select {
                input,
                filter,
                columns,
            } => {
                let mut rows = input.rows(contents);
                rows.retain(|row| filter.as_ref().is_none_or(|f| f.holds(row) == Some(true)));
                let select = |row: &Row| columns.iter().map(|column| column.value(row)).collect();
                rows.iter().map(select).collect()
            }
            Op::Aggregate { input, keys, calls } if keys.is_empty() => {
                vec![with(&Row::new(), calls, input.rows(contents).iter())]
            }
            Op::Aggregate { input, keys, calls } => groups(&input.rows(contents), keys)
                .into_iter()
                .map(|(key, rows)| with(&key, calls, rows.into_iter()))
                .collect(),
            Op::Join {
                kind,
                sides,
                keys,
                condition,
            } => join(
                *kind,
                &sides.each_ref().map(|side| side.rows(contents)),
                &sides.each_ref().map(|side| side.types.len()),
                &|left, right| {
                    let equal =
                        |(a, b): &(usize, usize)| left[*a] != Value::Null && left[*a] == right[*b];
                    let both = [left.as_slice(), right].concat();
                    keys.iter().all(equal)
                        && condition
                            .as_ref()
                            .is_none_or(|c| c.holds(&both) == Some(true))
                },
            ),
            Op::In {
                sides,
                columns: (left, right),
                negated,
            } => {
                let rows = sides[1].rows(contents);
                let known: BTreeSet<&Value> = rows.iter().map(|row| &row[*right]).collect();
                let mut result = sides[0].rows(contents);
                result.retain(|row| {
                    let is_in = match &row[*left] {
                        _ if known.is_empty() => Some(false),
                        Value::Null => None,
                        value if known.contains(value) => Some(true),
                        _ if known.contains(&Value::Null) => None,
                        _ => Some(false),
                    };
                    is_in == Some(!negated)
                });
                result
            }
            Op::TopN {
                input,
                partition,
                order,
                range,
                with_number,
            } => {
                let mut result = Vec::new();
                for (_, mut rows) in groups(&input.rows(contents), partition) {
                    rows.sort_by(|a, b| compare(order, a, b));
                    for (place, row) in rows.into_iter().enumerate() {
                        if (range.0..=range.1).contains(&(place + 1)) {
                            let number = with_number.then_some(Value::Int(place as i64 + 1));
                            result.push(row.iter().cloned().chain(number).collect());
                        }
                    }
                }
                result
            }
            Op::Deduplicate { key, last } => groups(&events(), &[*key])
                .into_values()
                .filter_map(|rows| if *last { rows.last() } else { rows.first() }.copied())
                .map(|row| row[..COLUMNS.len()].to_vec())
                .collect(),
            Op::Over {
                partition,
                frame,
                calls,
            } => {
                let mut result = Vec::new();
                for rows in groups(&events(), partition).into_values() {
                    for (place, row) in rows.iter().enumerate() {
                        let time = |row: &Row| row[3].int().unwrap();
                        let seen = rows.iter().enumerate().filter(|(other, seen)| match frame {
                            Frame::Rows(before) => {
                                *other <= place && before.is_none_or(|n| place - other <= n)
                            }
                            Frame::Range(before) => {
                                let distance = time(row) - time(seen);
                                distance >= 0 && before.is_none_or(|ms| distance <= ms)
                            }
                        });
                        let own = row[..COLUMNS.len()].to_vec();
                        result.push(with(&own, calls, seen.map(|(_, row)| *row)));
                    }
                }
                result
            }
            Op::SortedOver {
                input,
                partition,
                column,
                calls,
            } => {
                let rows = input.rows(contents);
                let groups = groups(&rows, partition);
                let frames = groups.values().flat_map(|rows| {
                    rows.iter().map(move |row| {
                        let seen = rows.iter().filter(|seen| seen[*column] <= row[*column]);
                        with(row, calls, seen.copied())
                    })
                });
                frames.collect()
            }
            Op::Set { operator, sides } => {
                set(operator, sides.each_ref().map(|s| s.rows(contents)))
            }
        }
    }
}

fn compare(order: &[Key], a: &Row, b: &Row) -> Ordering {
    let by = |key: &Key| {
        let (a, b) = (&a[key.column], &b[key.column]);
        let nulls_first = key.nulls_first.unwrap_or(!key.descending);
        match (*a == Value::Null, *b == Value::Null) {
            (true, false) if nulls_first => Ordering::Less,
            (true, false) => Ordering::Greater,
            (false, true) if nulls_first => Ordering::Greater,
            (false, true) => Ordering::Less,
            _ if key.descending => b.cmp(a),
            _ => a.cmp(b),
        }
    };
    order
        .iter()
        .map(by)
        .find(|o| o.is_ne())
        .unwrap_or(Ordering::Equal)
}

fn join(
    kind: Join,
    [left, right]: &[Vec<Row>; 2],
    widths: &[usize; 2],
    meets: &dyn Fn(&Row, &Row) -> bool,
) -> Vec<Row> {
    let mut result = Vec::new();
    let mut met = vec![false; right.len()];
    for row in left {
        let mut partners = 0;
        for (place, other) in right.iter().enumerate() {
            if meets(row, other) {
                partners += 1;
                met[place] = true;
                if !matches!(kind, Join::Semi | Join::Anti) {
                    result.push([row.as_slice(), other].concat());
                }
            }
        }
        match kind {
            Join::Semi if partners > 0 => result.push(row.clone()),
            Join::Anti if partners == 0 => result.push(row.clone()),
            Join::Left | Join::Full if partners == 0 => {
                result.push([row.as_slice(), &vec![Value::Null; widths[1]]].concat());
            }
            _ => {}
        }
    }
    if matches!(kind, Join::Right | Join::Full) {
        let alone = right.iter().zip(met).filter(|(_, met)| !met);
        result
            .extend(alone.map(|(row, _)| [vec![Value::Null; widths[0]].as_slice(), row].concat()));
    }
    result
}

fn set(operator: &str, [left, right]: [Vec<Row>; 2]) -> Vec<Row> {
    let mut counts: BTreeMap<Row, (usize, usize)> = BTreeMap::new();
    for row in left {
        counts.entry(row).or_default().0 += 1;
    }
    for row in right {
        counts.entry(row).or_default().1 += 1;
    }
    let times = |(a, b): (usize, usize)| match operator {
        "UNION ALL" => a + b,
        "UNION" => 1,
        "INTERSECT" => usize::from(a > 0 && b > 0),
        "INTERSECT ALL" => a.min(b),
        "EXCEPT" => usize::from(a > 0 && b == 0),
        _ => a.saturating_sub(b),
    };
    let rows = counts
        .into_iter()
        .flat_map(|(row, count)| vec![row; times(count)]);
    rows.collect()
}
