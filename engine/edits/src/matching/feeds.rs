//! Pairs the paths into a stage with those into an operator of the snapshot.

use std::collections::BTreeSet;

use super::Context;
use crate::definition::Definition;
use crate::stage::{Feed, Stage};

/// For each feed of a stage, in the order of [`Stage::feeds`], the old feed that it continues.
#[derive(Default)]
pub(super) struct FeedPairs<'a> {
    pub old: Vec<Option<&'a Feed>>,
    /// Old feeds that nothing continues, with the numbers of their inputs.
    pub removed: Vec<(usize, &'a Feed)>,
}

impl<'a> FeedPairs<'a> {
    /// Feeds must come from the same operator. With `needs_same_steps`, they may differ only in filters and columns.
    pub fn new(
        context: &Context<'_>,
        stage: &Stage<'_>,
        old: impl Iterator<Item = (usize, &'a Feed)>,
        needs_same_steps: bool,
    ) -> Self {
        let mut removed = Vec::from_iter(old);
        let mut pairs = vec![None; stage.feeds().count()];
        // Branches of a UNION ALL can come from one operator, so the most similar ones are paired first.
        for (needs_filters, needs_columns) in
            [(true, true), (true, false), (false, true), (false, false)]
        {
            let open = (stage.feeds().zip(&mut pairs)).filter(|(_, pair)| pair.is_none());
            for ((input, feed), pair) in open {
                let shapes = BTreeSet::from_iter(feed.columns.iter().map(Definition::shape));
                let is_kept = |column: &Definition| shapes.contains(&column.shape());
                let continues = |(old_input, old): &(usize, &Feed)| {
                    *old_input == input
                        && context.has_same_start(feed, old)
                        && (old.has_steps_of(feed) || !(needs_same_steps || needs_filters))
                        && (!needs_filters || old.conditions == feed.conditions)
                        && (!needs_columns || old.columns.iter().all(is_kept))
                };
                let found = removed.iter().position(continues);
                *pair = found.map(|at| removed.remove(at).1);
            }
        }
        Self {
            old: pairs,
            removed,
        }
    }

    /// Each feed of the stage with its input's number and its old feed.
    pub fn of<'s>(
        &'s self,
        stage: &'s Stage<'_>,
    ) -> impl Iterator<Item = (usize, &'s Feed, Option<&'a Feed>)> {
        stage
            .feeds()
            .zip(&self.old)
            .map(|((input, feed), old)| (input, feed, *old))
    }

    /// The pairs of one input.
    pub fn of_input<'s>(
        &'s self,
        stage: &'s Stage<'_>,
        number: usize,
    ) -> Vec<(&'s Feed, &'a Feed)> {
        let own = self.of(stage).filter(|(input, ..)| *input == number);
        own.filter_map(|(_, feed, old)| Some((feed, old?)))
            .collect()
    }
}
