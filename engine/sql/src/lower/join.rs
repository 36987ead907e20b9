//! Joins become operators behind exchanges by the join keys; UNNEST stays where its input is.

use weir_dataflow::types::LogicalType;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::changelog::events_by;
use super::identity::meaning;
use super::{Lowering, encode, exchange, holds_output, time_zone};
use crate::error::Result;
use crate::rel::operator::{Input, Node};
use crate::rel::table::has_placeholders;
use crate::rel::{Join, JoinShape, Rel, RelRef, Unnest, determinism, keys, python, walk};

impl Lowering<'_> {
    /// The operator of a join.
    pub(super) fn join(&mut self, rel: &Rel, join: &Join) -> Result<Node> {
        if let Some(condition) = &join.condition {
            let place = match join.kind {
                v1::JoinKind::Semi | v1::JoinKind::Anti => {
                    "the correlation condition of a subquery"
                }
                _ => "the condition of an outer join",
            };
            python::refuse(condition, place).map_err(|error| {
                error.hint("compute it as a column of one input, or use an inner join")
            })?;
        }
        if let JoinShape::Lookup(settings) = &join.shape {
            return self.lookup_join(rel, join, settings);
        }
        let [left_events, right_events] = [0, 1].map(|input| self.own_events(join, input));
        let left = self.lower(left_events.as_ref().unwrap_or(&join.left))?;
        let right = self.lower(right_events.as_ref().unwrap_or(&join.right))?;
        let both = [&join.left.columns[..], &join.right.columns].concat();
        let condition = encode::optional(join.condition.as_ref(), &both)?;
        let meaning = meaning::join(join, &both);
        let left_keys = encode::indexes(&join.left_keys);
        let right_keys = encode::indexes(&join.right_keys);
        let mut by = [left_keys.clone(), right_keys.clone()];
        let (kind, name) = match &join.shape {
            JoinShape::Window { left, right } => {
                let window = |(start, end): (usize, usize)| encode::indexes(&[start, end]);
                if left_keys.is_empty() {
                    by = [window(*left), window(*right)];
                }
                let spec = v1::WindowJoin {
                    kind: join.kind.into(),
                    left_keys,
                    right_keys,
                    left_window_start: encode::index(left.0),
                    left_window_end: encode::index(left.1),
                    right_window_start: encode::index(right.0),
                    right_window_end: encode::index(right.1),
                    condition,
                    time_zone: time_zone(self.context, &join.left),
                    null_safe: if join.null_safe.contains(&true) {
                        join.null_safe.clone()
                    } else {
                        Vec::new()
                    },
                };
                (Kind::WindowJoin(spec), "WindowJoin")
            }
            JoinShape::Temporal {
                left,
                right,
                newest_only,
            } => {
                let spec = v1::TemporalJoin {
                    join: Some(retracting_pairs(join, condition)),
                    left_time: encode::index(*left),
                    right_time: encode::index(*right),
                    newest_only: *newest_only,
                    ..Default::default()
                };
                (Kind::TemporalJoin(spec), "TemporalJoin")
            }
            JoinShape::Current(settings) => {
                let tables = walk::scans(Vec::from_iter(&right_events));
                let spec = v1::TemporalJoin {
                    join: Some(v1::Join {
                        right_captured: tables.iter().any(|scan| has_placeholders(&scan.table)),
                        ..retracting_pairs(join, condition)
                    }),
                    processing_time: true,
                    miss_attempts: settings.miss_attempts,
                    miss_delay_ms: settings.miss_delay_ms,
                    ..Default::default()
                };
                (Kind::TemporalJoin(spec), "TemporalJoin")
            }
            // A lookup has no second input.
            JoinShape::Lookup(_) | JoinShape::Regular => {
                let left_key = self.join_input_key(&join.left, &join.left_keys);
                let right_key = self.join_input_key(&join.right, &join.right_keys);
                let [by_left, by_right] = keys::determining_inputs(join);
                let stores_null_keys = match join.kind {
                    v1::JoinKind::Left => {
                        !left_key.is_empty() && determinism::can_differ(&join.left)
                    }
                    v1::JoinKind::Right => {
                        !right_key.is_empty() && determinism::can_differ(&join.right)
                    }
                    _ => false,
                };
                // The rows of a normalization never expire.
                let ttl_ms = |input: usize, events: &Option<RelRef>| match events {
                    Some(_) => 0,
                    None => join.state_ttl_ms[input].unwrap_or(self.state_ttl_ms()),
                };
                let spec = v1::Join {
                    holds_output: holds_output(rel),
                    stores_null_keys,
                    skips_repeated_keys: join.kind.is_filter(),
                    skips_further_partners: join.kind.is_filter()
                        && join.right.updating
                        && condition.is_some(),
                    stores_by_primary_key: (join.left.updating && !left_key.is_empty())
                        || (join.right.updating && !right_key.is_empty()),
                    left_forwards_unknown: by_left && join.left.updating && !left_key.is_empty(),
                    right_forwards_unknown: by_right
                        && join.right.updating
                        && !right_key.is_empty(),
                    left_captured: left_events.is_some(),
                    right_captured: right_events.is_some(),
                    left_ttl_ms: ttl_ms(0, &left_events),
                    right_ttl_ms: ttl_ms(1, &right_events),
                    left_primary_key: left_key,
                    right_primary_key: right_key,
                    ..retracting_pairs(join, condition)
                };
                (Kind::Join(spec), "Join")
            }
            JoinShape::Interval(interval) => {
                let spec = v1::IntervalJoin {
                    join: Some(pairs(join, condition)),
                    left_time: encode::index(interval.left),
                    right_time: encode::index(interval.right),
                    lower_ms: interval.lower_ms,
                    upper_ms: interval.upper_ms,
                    processing_time: interval.processing_time,
                };
                (Kind::IntervalJoin(spec), "IntervalJoin")
            }
        };
        let mut inputs: Vec<Input> = exchange(&left, 0, &by[0]);
        inputs.extend(exchange(&right, 1, &by[1]));
        Ok(self.keyed(rel, kind, name, meaning, inputs))
    }

    /// The change events of an input, if the join stores the latest row of each key just as their normalization would.
    fn own_events(&self, join: &Join, input: usize) -> Option<RelRef> {
        let (rel, join_key) = [
            (&join.left, &join.left_keys),
            (&join.right, &join.right_keys),
        ][input];
        if matches!(join.shape, JoinShape::Current(_)) && input == 1 {
            return events_by(rel, join_key);
        }
        let has_hint = join.state_ttl_ms[input].is_some_and(|ttl_ms| ttl_ms > 0);
        if join.shape != JoinShape::Regular || has_hint {
            return None;
        }
        events_by(rel, join_key).filter(|_| !self.join_input_key(rel, join_key).is_empty())
    }

    /// The columns by which a join replaces and removes the stored rows of an input. Empty in batch jobs, where Flink joins
    /// every row.
    pub(super) fn join_input_key(&self, input: &Rel, join_key: &[usize]) -> Vec<u32> {
        let key = keys::key_in(input, join_key).filter(|_| !self.settings.batch);
        match key {
            // The input has at most one row.
            Some(key) if key.is_empty() => encode::indexes(join_key),
            key => encode::indexes(&key.unwrap_or_default()),
        }
    }

    /// The same for an operator that stores rows in partitions.
    pub(super) fn row_key(&self, input: &Rel, partition: &[usize]) -> Option<v1::RowKey> {
        let key = keys::key_in(input, partition)?;
        (input.updating && !self.settings.batch).then(|| v1::RowKey {
            columns: encode::indexes(&key),
        })
    }

    /// The operator of UNNEST, in the chain of its input.
    pub(super) fn unnest(&mut self, rel: &Rel, unnest: &Unnest) -> Result<Node> {
        let inputs = self.lower(&unnest.input)?;
        let collection = &unnest.input.columns[unnest.collection];
        let condition = unnest.condition.as_ref().map(|condition| {
            python::refuse(condition, "the condition of an outer join")?;
            encode::expr(condition, &rel.columns)
        });
        let has_null_rows = matches!(&collection.field.logical_type,
            LogicalType::Array(element) | LogicalType::Multiset(element)
                if element.nullable && matches!(element.logical_type, LogicalType::Row(_)));
        let spec = v1::Unnest {
            retracts_null_rows: has_null_rows && rel.updating,
            condition: condition.transpose()?,
            collection: encode::index(unnest.collection),
            outer: unnest.outer,
            with_ordinality: unnest.with_ordinality,
            multiset: matches!(collection.field.logical_type, LogicalType::Multiset(_)),
        };
        let meaning = meaning::unnest(unnest, &rel.columns);
        Ok(self.chained(rel, Kind::Unnest(spec), "Unnest", meaning, &inputs))
    }
}

/// Which rows meet, by keys and condition.
fn pairs(join: &Join, condition: Option<v1::Expr>) -> v1::Join {
    v1::Join {
        kind: join.kind.into(),
        left_keys: encode::indexes(&join.left_keys),
        right_keys: encode::indexes(&join.right_keys),
        null_safe: join.null_safe.clone(),
        condition,
        ..v1::Join::default()
    }
}

/// The same for an operator that takes updates.
fn retracting_pairs(join: &Join, condition: Option<v1::Expr>) -> v1::Join {
    v1::Join {
        left_retracts: join.left.updating,
        right_retracts: join.right.updating,
        ..pairs(join, condition)
    }
}
