//! Finds the values that have the same shape as before, but may differ for an earlier row.

use std::collections::BTreeSet;

use weir_dataflow::Result;
use weir_proto::v1::operator::Kind;

use super::columns::Origin;
use super::feeds::FeedPairs;
use super::{Context, differences};
use crate::decoding;
use crate::definition::{Cause, Definition, Difference, Doubt, difference};
use crate::stage::{Feed, Stage};

pub(super) const OVERFLOW_REMAINS: &str =
    "results of a value that did overflow stay wrong until a backfill, even after its deletion";

/// Marks the columns and feeds of a stage. `origins` has those of each input.
pub(super) fn mark(
    context: &Context<'_>,
    stage: &mut Stage<'_>,
    pairs: &FeedPairs<'_>,
    origins: &[Vec<Origin>],
) -> Result<()> {
    let mut olds = pairs.old.iter();
    for (input, origins) in stage.inputs.iter_mut().zip(origins) {
        for (feed, old) in input.feeds.iter_mut().zip(&mut olds) {
            let Some(old) = old else { continue };
            let doubts = of_rows(context, old, feed)?;
            feed.doubts.extend(doubts);
            for ((column, is), origin) in input.columns.iter_mut().zip(&feed.columns).zip(origins) {
                if let Origin::Same(from) = origin {
                    let own = between(context, &old.columns[*from], is);
                    column.doubt = Doubt::worst(own.into_iter().chain(column.doubt.take()));
                }
            }
        }
    }
    Ok(())
}

/// Both have the same shape.
pub(super) fn between(context: &Context<'_>, old: &Definition, new: &Definition) -> Option<Doubt> {
    let (cause, clause) = match difference(old, new)? {
        Difference::Overflow => (Cause::Overflow, "may have overflowed in its previous type"),
        Difference::Failures => (
            Cause::Values,
            "may have failed on rows that the state has kept, and does not apply to those now",
        ),
        Difference::Conversion if context.previous.is_before_0_4 => (
            Cause::Coverage,
            "was cut, rounded or compared in another way by the earlier release",
        ),
        Difference::Conversion => (
            Cause::Redefinition,
            "cuts strings, rounds or replaces errors in another way now",
        ),
        Difference::Values => (Cause::Values, "had other types or conversions"),
    };
    Some(Doubt::new(cause, format!("{} {clause}", new.text())))
}

/// Why a feed may pass other rows than the one that it continues. Added and removed filters and steps have rules of their own.
fn of_rows(context: &Context<'_>, old: &Feed, feed: &Feed) -> Result<Vec<Doubt>> {
    let [before, now] =
        [old, feed].map(|feed| BTreeSet::from_iter(feed.selectors().map(Definition::exact)));
    let mut worst = Vec::from_iter(feed.selectors().filter_map(|is| is.doubt.clone()));
    for is in feed.selectors().filter(|_| before != now) {
        let is_open = |was: &&Definition| {
            was.shape() == is.shape()
                && !(before.contains(&is.exact()) && now.contains(&was.exact()))
        };
        let olds = old.selectors().filter(is_open);
        worst.extend(olds.filter_map(|was| between(context, was, is)));
    }
    let mut doubts = Vec::from_iter(Doubt::worst(worst));
    let paths = [&old.other_operators[..], &feed.other_operators];
    doubts.extend(differences::of_paths(context, paths, "the query"));
    let mut old_steps = Vec::from_iter(old.steps.iter().zip(&old.step_operators));
    for (step, index) in feed.steps.iter().zip(&feed.step_operators) {
        if let Some(at) = (old_steps.iter()).position(|(was, _)| was.shape() == step.shape()) {
            doubts.extend(of_step(context, *old_steps.remove(at).1, *index)?);
        }
    }
    Ok(doubts)
}

/// Takes the positions of its operator in both flows.
fn of_step(context: &Context<'_>, old: usize, new: usize) -> Result<Vec<Doubt>> {
    let before = context.previous.flow.operator(old);
    let operators = [before, context.flow.operator(new)];
    let tables = operators.map(|operator| match &operator.kind {
        Some(Kind::LookupJoin(spec)) => spec.table.as_ref(),
        _ => None,
    });
    let [Some(was), Some(is)] = tables else {
        let owner = format!("'{}'", operators[1].name);
        return Ok(differences::of_paths(context, [&[old], &[new]], &owner));
    };
    let owner = format!("lookup table '{}'", is.table);
    let mut doubts = differences::of_paths(context, [&[old], &[new]], &owner);
    let decoding = decoding::compare(
        (was, context.previous.is_before_0_4),
        is,
        context.connectors,
    )?;
    doubts.extend(decoding.records);
    doubts.extend(decoding.columns.into_iter().flatten());
    Ok(doubts)
}
