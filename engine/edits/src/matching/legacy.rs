//! Pairs stages with the operators of a snapshot without definitions: one from before release 0.2.0, or of a job graph of version 1.
//!
//! Such a snapshot has hashes of each operator's text, and at most the definitions of stored columns by name.

use std::collections::{BTreeMap, BTreeSet};

use weir_dataflow::Result;
use weir_layout::describe::find;
use weir_layout::tables::PACKED_ROW;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::columns::{Origin, Relation, assign};
use super::pairing::Pair;
use super::{Context, Successor};
use crate::identity::{label, table_names};
use crate::meaning::used_columns;
use crate::stage::{Input, Stage};
use crate::text::row_fields;

type Description = v1::OperatorDescription;

const RESTORE_UNCHANGED: &str =
    "restore the snapshot with the unchanged script first, then edit it";

/// Matches by UID, then by lineage, then by lineage without filters.
pub(super) fn pairs<'a>(
    context: &Context<'a>,
    stages: &[Stage<'_>],
) -> Result<BTreeMap<usize, Pair<'a>>> {
    let mut pairs = BTreeMap::new();
    let mut open = Vec::new();
    for stage in stages {
        match repeated_source(context, stage, stages)? {
            Some(pair) => pairs.extend(pair.map(|pair| (stage.index, pair))),
            None if follows_new_source(context, stage) => {}
            None => open.push((stage, context.description(stage)?)),
        }
    }
    for (stage, _) in &open {
        pairs.extend(by_uid(context, &stage.operator.uid).map(|pair| (stage.index, pair)));
    }
    for (corresponds, has_other_filters) in [
        (has_same_lineage as fn(_, _) -> _, false),
        (differs_only_in_filters, true),
    ] {
        open.retain(|(stage, _)| !pairs.contains_key(&stage.index));
        let taken: BTreeSet<&str> = pairs.values().map(|pair| pair.uid).collect();
        let is_free = |old: &&Description| !taken.contains(old.operator_uid.as_str());
        let olds: Vec<&Description> = context.unmatched().filter(is_free).collect();
        for (stage, new) in &open {
            let old = only(olds.iter().copied().filter(|old| corresponds(old, new)));
            let old = old.filter(|old| {
                only(open.iter().filter(|(_, other)| corresponds(old, other))).is_some()
            });
            pairs.extend(old.map(|old| {
                (
                    stage.index,
                    Pair {
                        has_other_filters,
                        ..Pair::with(old)
                    },
                )
            }));
        }
    }
    // Several INSERTs into one table can all have new UIDs. Any of them can commit what another has prepared.
    for (stage, new) in open.iter().filter(|(_, new)| new.kind == "sink") {
        let is_free = |old: &&Description| {
            let is_taken = pairs.values().any(|pair| pair.uid == old.operator_uid)
                || find(context.wanted, &old.operator_uid).is_some();
            has_same_lineage(old, new) && !is_taken
        };
        if let Some(old) = context.unmatched().find(is_free) {
            pairs.entry(stage.index).or_insert(Pair::with(old));
        }
    }
    for stage in stages
        .iter()
        .filter(|stage| !matches!(stage.kind, Kind::Source(_) | Kind::Sink(_)))
    {
        if let Some(pair) = pairs.get_mut(&stage.index) {
            map_columns(stage, pair)?;
        }
    }
    Ok(pairs)
}

/// The first snapshot format also has parts for operators that are not described now.
pub(super) fn keep_undescribed(context: &mut Context<'_>) {
    let operators = context
        .graph
        .vertices
        .iter()
        .flat_map(|vertex| &vertex.chain);
    for operator in operators.filter(|operator| find(context.wanted, &operator.uid).is_none()) {
        let successor = Successor {
            uid: operator.uid.clone(),
            allowed: Vec::new(),
            refused: Vec::new(),
            incompatible: None,
            renamed: None,
        };
        if context
            .manifest
            .operators
            .iter()
            .any(|part| part.operator_uid == operator.uid)
        {
            context
                .matching
                .successors
                .entry(operator.uid.clone())
                .or_insert(successor);
        }
    }
}

fn by_uid<'a>(context: &Context<'a>, uid: &str) -> Option<Pair<'a>> {
    let manifest = context.manifest;
    let parts = manifest.operators.iter().map(|part| &part.operator_uid);
    let mut uids = parts.chain(manifest.descriptions.iter().map(|old| &old.operator_uid));
    let uid = uids.find(|old| *old == uid && context.matching.successor(old).is_none())?;
    Some(Pair {
        uid,
        old: find(&manifest.descriptions, uid),
        ..Pair::default()
    })
}

/// Sources of one table have UIDs that are numbered in script order, so only what they feed tells them apart. The outer `None`
/// means that the stage is not such a source.
fn repeated_source<'a>(
    context: &Context<'a>,
    stage: &Stage<'_>,
    stages: &[Stage<'_>],
) -> Result<Option<Option<Pair<'a>>>> {
    let new = context.description(stage)?;
    let is_twin = |other: &&Stage<'_>| {
        other.operator.lineage == new.lineage && other.operator.name == new.operator_name
    };
    let twins: Vec<&Stage<'_>> = stages.iter().filter(is_twin).collect();
    let olds: Vec<&Description> = context
        .unmatched()
        .filter(|old| has_same_lineage(old, new))
        .collect();
    if new.kind != "source" || olds.is_empty() || olds.len() + twins.len() <= 2 {
        return Ok(None);
    }
    let known = || context.manifest.descriptions.iter();
    let feeds_old_sink = |stage: &&&Stage<'_>| {
        let mut sinks = context
            .flow
            .downstream(stage.index)
            .filter(|operator| matches!(operator.kind, Some(Kind::Sink(_))));
        sinks.any(|sink| known().any(|old| old.operator_name == sink.name))
    };
    if let ([old], Some(reader)) = (olds.as_slice(), only(twins.iter().filter(feeds_old_sink))) {
        return Ok(Some((reader.index == stage.index).then(|| Pair::with(old))));
    }
    // The UID of each later operator includes that of its source.
    let mut later = context.flow.downstream(stage.index).skip(1);
    let is_confirmed = later.any(|operator| known().any(|old| old.operator_uid == operator.uid));
    let obstacle = format!(
        "operator '{}' (uid {}): the table is read more than once, and the snapshot does not say \
         which read positions belong to which query; {RESTORE_UNCHANGED}",
        new.operator_name, new.operator_uid
    );
    let pair = by_uid(context, &new.operator_uid).map(|pair| Pair {
        obstacle: (!is_confirmed).then_some(obstacle),
        ..pair
    });
    Ok(Some(pair))
}

/// Whether it reads only from a second source of a table. It can then have the UID of an operator behind the first.
fn follows_new_source(context: &Context<'_>, stage: &Stage<'_>) -> bool {
    let is_new = |from: usize| {
        let operator = context.flow.operator(from);
        let has_twin = || {
            context
                .manifest
                .descriptions
                .iter()
                .any(|old| old.lineage == operator.lineage)
        };
        !context.predecessors.contains_key(&from) && !operator.lineage.is_empty() && has_twin()
    };
    let is_sink = matches!(stage.kind, Kind::Sink(_));
    !is_sink && stage.feeds().next().is_some() && stage.feeds().all(|(_, feed)| is_new(feed.from))
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

/// A sink keeps what it has prepared, whatever feeds it now.
fn has_same_lineage(old: &Description, new: &Description) -> bool {
    let is_sink = old.kind == "sink" && new.kind == "sink";
    (old.lineage == new.lineage && !new.lineage.is_empty())
        || (is_sink && old.operator_name == new.operator_name)
}

fn differs_only_in_filters(old: &Description, new: &Description) -> bool {
    old.unfiltered_lineage == new.unfiltered_lineage && !new.unfiltered_lineage.is_empty()
}

/// A column of `OperatorDescription.definitions`.
struct OldColumn<'a> {
    name: &'a str,
    /// 1 for the first column of this name.
    occurrence: usize,
    definition: &'a str,
}

fn old_columns(old: &Description, number: usize, inputs: usize) -> Vec<OldColumn<'_>> {
    let end = label("", number, inputs);
    let columns = old.definitions.iter().filter_map(|(label, definition)| {
        let name = label.strip_prefix('\'')?.strip_suffix(&end[1..])?;
        let numbered = name
            .rsplit_once(" #")
            .and_then(|(name, number)| Some((name, number.parse().ok()?)));
        let (name, occurrence) = numbered.unwrap_or((name, 1));
        Some(OldColumn {
            name,
            occurrence,
            definition,
        })
    });
    columns.collect()
}

fn map_columns(stage: &Stage<'_>, pair: &mut Pair<'_>) -> Result<()> {
    let Some(old) = pair.old else { return Ok(()) };
    let stored = table_names(&old.tables)?;
    let stored: BTreeSet<&String> = stored.iter().flat_map(|table| &table.columns).collect();
    let mut columns = Vec::new();
    for (number, input) in stage.inputs.iter().enumerate() {
        let olds = old_columns(old, number, stage.inputs.len());
        let origins = input_origins(stage, number, &olds, &stored).and_then(|mut origins| {
            origins.extend(packed_origins(number, input, &olds)?);
            Some(origins)
        });
        let Some(origins) = origins else {
            pair.obstacle = Some(format!(
                "operator '{}' (uid {}): the snapshot does not say which stored column is which; {RESTORE_UNCHANGED}",
                stage.operator.name, stage.operator.uid
            ));
            return Ok(());
        };
        columns.push(origins);
    }
    pair.set_columns(stage, columns)
}

/// `None` if columns of the same name have changed places, because tables number such columns by their order.
fn input_origins(
    stage: &Stage<'_>,
    number: usize,
    olds: &[OldColumn<'_>],
    stored: &BTreeSet<&String>,
) -> Option<Vec<Origin>> {
    let (input, used) = (&stage.inputs[number], used_columns(&stage.kind));
    let is_used = |column: usize| {
        used.as_ref()
            .is_none_or(|used| used.contains(&(column as u32)))
    };
    let name = |column: usize| input.fields[column].name();
    let occurrence = |column: usize| {
        (0..=column)
            .filter(|at| is_used(*at) && name(*at) == name(column))
            .count()
    };
    let has_same_name = |column, from: usize| {
        is_used(column)
            && name(column) == olds[from].name
            && occurrence(column) == olds[from].occurrence
    };
    let is_same = |column: usize, from: usize| {
        let literal = input.columns[column].literal.as_deref();
        is_used(column)
            && literal.is_some_and(|literal| is_same_text(literal, olds[from].definition))
    };
    let found = assign(
        input.key_count(),
        olds.len(),
        &[
            &|column, from| {
                has_same_name(column, from)
                    && (is_same(column, from) || input.columns[column].literal.is_none())
            },
            &is_same,
            &has_same_name,
        ],
    );
    let mut occurrences: BTreeMap<&str, usize> = BTreeMap::new();
    let mut origins = Vec::new();
    for (column, found) in found.into_iter().enumerate() {
        let is_unrecorded = || !olds.iter().any(|old| old.name == name(column));
        let (old_name, relation) = match found {
            Some((from, test)) => {
                let old = &olds[from];
                let seen = occurrences.entry(old.name).or_default();
                *seen += 1;
                (*seen == old.occurrence).then_some(())?;
                (
                    old.name,
                    if test < 2 {
                        Relation::Same(None)
                    } else {
                        Relation::Changed(old.definition.to_owned())
                    },
                )
            }
            None if is_unrecorded()
                && (olds.is_empty()
                    || stored.contains(name(column))
                    || input.columns[column].literal.is_none()) =>
            {
                (name(column).as_str(), Relation::Same(None))
            }
            None => {
                origins.push(Origin::new(number, column));
                continue;
            }
        };
        origins.push(Origin {
            old_name: old_name.to_owned(),
            relation,
            place: None,
        });
    }
    Some(origins)
}

/// TRY_CAST gives the same value for every row that CAST has accepted.
pub(super) fn is_same_text(is: &str, was: &str) -> bool {
    is.replace("TRY_CAST(", "CAST(") == was.replace("TRY_CAST(", "CAST(")
}

/// The fields of a materializer's row, from the text `ROW(a, b)`. `None` if it has changed and was shortened.
fn packed_origins(number: usize, input: &Input, olds: &[OldColumn<'_>]) -> Option<Vec<Origin>> {
    let fields = input.key_count()..input.fields.len();
    let same = |from: usize| Origin {
        old_name: String::new(),
        relation: Relation::Same(None),
        place: Some(input.key_count() + from),
    };
    let was = olds
        .iter()
        .find(|old| old.name == PACKED_ROW)
        .map(|old| old.definition);
    let is = input.packed.as_ref().and_then(|row| row.literal.as_deref());
    let Some((was, _)) = was.zip(is).filter(|(was, is)| !is_same_text(is, was)) else {
        return Some((0..fields.len()).map(same).collect());
    };
    let was = row_fields(was)?;
    let is_same = |field: usize, from: usize| {
        let literal = input.columns[fields.start + field].literal.as_deref();
        literal.is_some_and(|literal| is_same_text(literal, was[from]))
    };
    let found = assign(fields.len(), was.len(), &[&is_same])
        .into_iter()
        .zip(fields.clone());
    Some(
        found
            .map(|(found, column)| {
                found.map_or_else(|| Origin::new(number, column), |(from, _)| same(from))
            })
            .collect(),
    )
}
