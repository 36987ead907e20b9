//! Pairs the stages of one level with operators of a snapshot that has definitions.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use weir_dataflow::Result;
use weir_layout::compare::Refusal;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::Context;
use super::columns::{Origin, Relation, origins, twin};
use super::feeds::FeedPairs;
use super::legacy::is_same_text;
use crate::identity::{Template, position};
use crate::stage::Stage;

/// The operator of the snapshot that a stage continues.
#[derive(Default)]
pub(super) struct Pair<'a> {
    pub uid: &'a str,
    /// Absent in the first snapshot format.
    pub old: Option<&'a v1::OperatorDescription>,
    /// Empty for a snapshot without definitions.
    pub feeds: FeedPairs<'a>,
    /// For a stateful operator: one per field of each input.
    pub columns: Vec<Vec<Origin>>,
    /// For a stateful operator: the stage with the old names of its columns.
    pub template: Option<Template>,
    /// Known from the lineage of a snapshot without definitions.
    pub has_other_filters: bool,
    /// Why the state cannot be taken, although the operator is the right one.
    pub obstacle: Option<Refusal>,
}

impl<'a> Pair<'a> {
    pub fn with(old: &'a v1::OperatorDescription) -> Self {
        Self {
            uid: &old.operator_uid,
            old: Some(old),
            ..Self::default()
        }
    }

    pub fn set_columns(&mut self, stage: &Stage<'_>, columns: Vec<Vec<Origin>>) -> Result<()> {
        let names =
            |input: &Vec<Origin>| input.iter().map(|origin| origin.old_name.clone()).collect();
        self.template = Some(Template::new(
            stage,
            &columns.iter().map(names).collect::<Vec<_>>(),
        )?);
        self.columns = columns;
        Ok(())
    }
}

/// Compared in order, and the greater is the better.
type Score = [usize; 5];

/// The pairs by the index of the stage. The best ones are chosen first, so the order of statements decides only between equals.
pub(super) fn pairs<'a>(
    context: &Context<'a>,
    stages: &[Stage<'_>],
) -> Result<BTreeMap<usize, Pair<'a>>> {
    let mut candidates: Vec<(Score, usize, Pair<'a>)> = Vec::new();
    for stage in stages {
        let new = context.description(stage)?;
        let Some(own) = &new.definition else { continue };
        let olds = context.unmatched().filter(|old| old.kind == new.kind);
        let olds = olds.filter_map(|old| Some((old, old.definition.as_ref()?)));
        for (old, definition) in olds {
            let shares_sink =
                usize::from(definition.sinks.iter().any(|sink| own.sinks.contains(sink)));
            let has_same_table = definition.table == own.table;
            let candidate = match &stage.kind {
                Kind::Source(_) => {
                    let overlaps = old
                        .origins
                        .iter()
                        .any(|origin| new.origins.contains(origin));
                    let is_renamed =
                        overlaps && old.origins == new.origins && definition.subject == own.subject;
                    let score = [
                        overlaps,
                        shares_sink > 0,
                        has_same_table,
                        definition.subject == own.subject,
                        false,
                    ];
                    (old.detail == new.detail && (has_same_table || is_renamed))
                        .then(|| (score.map(usize::from), Pair::with(old)))
                }
                Kind::Sink(_) => {
                    let has_same_target =
                        old.detail == new.detail && definition.targets == own.targets;
                    (has_same_table || (has_same_target && !own.targets.is_empty())).then(|| {
                        let feeds = FeedPairs::new(context, stage, &definition.feeds, false);
                        let [continued, unchanged] = similarity(stage, &feeds);
                        let has_same_uid = old.operator_uid == new.operator_uid;
                        let score = [
                            has_same_table.into(),
                            has_same_target.into(),
                            continued,
                            unchanged,
                            has_same_uid.into(),
                        ];
                        (score, Pair::with(old))
                    })
                }
                _ => stateful(context, stage, old, definition)?.map(|pair| {
                    let [continued, unchanged] = similarity(stage, &pair.feeds);
                    (
                        [
                            shares_sink,
                            continued,
                            unchanged,
                            kept_columns(&pair, definition),
                            same_columns(&pair),
                        ],
                        pair,
                    )
                }),
            };
            candidates.extend(candidate.map(|(score, pair)| (score, stage.index, pair)));
        }
    }
    candidates.sort_by_key(|(score, ..)| Reverse(*score));
    let (mut pairs, mut taken) = (BTreeMap::new(), BTreeSet::new());
    for (_, index, pair) in candidates {
        if !pairs.contains_key(&index) && taken.insert(pair.uid) {
            pairs.insert(index, pair);
        }
    }
    Ok(pairs)
}

/// `None` unless each input continues an old one, and the subject is the same.
fn stateful<'a>(
    context: &Context<'_>,
    stage: &Stage<'_>,
    old: &'a v1::OperatorDescription,
    definition: &'a v1::OperatorDefinition,
) -> Result<Option<Pair<'a>>> {
    if definition.inputs.len() != stage.inputs.len() {
        return Ok(None);
    }
    let feeds = FeedPairs::new(context, stage, &definition.feeds, true);
    let mut columns = Vec::new();
    for (number, (input, old)) in stage.inputs.iter().zip(&definition.inputs).enumerate() {
        let feeds = feeds.of_input(stage, number);
        if feeds.is_empty() {
            return Ok(None);
        }
        let mut found = origins(number, input, old, &feeds);
        // Widening one side of an equality adds or removes a cast on the other, which is a column of its own.
        let is_compared = |from: &usize| definition.subject.contains(&position(number, *from));
        for key in join_keys(&stage.kind, number)
            .iter()
            .map(|key| *key as usize)
        {
            if let Some(origin) = found.get_mut(key)
                && !origin.place.as_ref().is_some_and(is_compared)
                && let Some(twin) = twin(
                    number,
                    key,
                    (0..old.names.len()).filter(is_compared),
                    &feeds,
                )
            {
                *origin = twin;
            }
        }
        columns.push(found);
    }
    let mut pair = Pair {
        feeds,
        ..Pair::with(old)
    };
    pair.set_columns(stage, columns)?;
    let has_same_subject = pair
        .template
        .as_ref()
        .is_some_and(|template| is_same_text(&template.subject, &definition.subject));
    Ok(has_same_subject.then_some(pair))
}

/// The key columns of an input, for the joins whose keys can be migrated.
fn join_keys(kind: &Kind, input: usize) -> &[u32] {
    match kind {
        Kind::Join(spec)
        | Kind::IntervalJoin(v1::IntervalJoin {
            join: Some(spec), ..
        }) => {
            if input == 0 {
                &spec.left_keys
            } else {
                &spec.right_keys
            }
        }
        Kind::MultiJoin(spec) => spec.inputs.get(input).map_or(&[][..], |input| &input.keys),
        _ => &[],
    }
}

/// The number of feeds that continue, and of those whose filters are the same.
fn similarity(stage: &Stage<'_>, feeds: &FeedPairs<'_>) -> [usize; 2] {
    let continued: Vec<_> = feeds
        .of(stage)
        .filter_map(|(_, feed, old)| Some((feed, old?)))
        .collect();
    let unchanged = continued
        .iter()
        .filter(|(feed, old)| feed.conditions() == old.filters);
    [continued.len(), unchanged.count()]
}

fn kept_columns(pair: &Pair<'_>, old: &v1::OperatorDefinition) -> usize {
    let tables = pair.template.iter().flat_map(|template| &template.tables);
    let wanted: BTreeSet<(&String, &String)> = tables
        .flat_map(|table| table.columns.iter().map(|column| (&table.name, column)))
        .collect();
    let stored = old
        .tables
        .iter()
        .flat_map(|table| table.columns.iter().map(|column| (&table.name, column)));
    stored.filter(|column| wanted.contains(column)).count()
}

fn same_columns(pair: &Pair<'_>) -> usize {
    let origins = pair.columns.iter().flatten();
    origins
        .filter(|origin| matches!(origin.relation, Relation::Same(_)))
        .count()
}
