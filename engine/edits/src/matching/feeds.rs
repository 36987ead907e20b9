//! Pairs the paths into a stage with those into an operator of the snapshot.

use weir_proto::v1::operator_definition::Feed as OldFeed;

use super::Context;
use crate::stage::{Feed, Stage};

/// For each feed of a stage, in the order of [`Stage::feeds`], the old feed that it continues.
#[derive(Default)]
pub(super) struct FeedPairs<'a> {
    pub old: Vec<Option<&'a OldFeed>>,
    /// Old feeds that nothing continues.
    pub removed: Vec<&'a OldFeed>,
}

impl<'a> FeedPairs<'a> {
    /// Feeds must come from the same operator. With `needs_same_steps`, they may differ only in filters and columns.
    pub fn new(
        context: &Context<'_>,
        stage: &Stage<'_>,
        old: &'a [OldFeed],
        needs_same_steps: bool,
    ) -> Self {
        let mut removed: Vec<&OldFeed> = old.iter().collect();
        let mut pairs = vec![None; stage.feeds().count()];
        let conditions: Vec<Vec<String>> =
            stage.feeds().map(|(_, feed)| feed.conditions()).collect();
        let has_same_columns = |old: &OldFeed, feed: &Feed| {
            let mut columns = old.columns.iter();
            columns.all(|old| feed.columns.iter().any(|column| column.text() == old))
        };
        // Branches of a UNION ALL can come from one operator, so the most similar ones are paired first.
        for (needs_filters, needs_columns) in
            [(true, true), (true, false), (false, true), (false, false)]
        {
            for (((input, feed), pair), conditions) in
                stage.feeds().zip(&mut pairs).zip(&conditions)
            {
                let continues = |old: &&OldFeed| {
                    old.input as usize == input
                        && context.predecessors.get(&feed.from) == Some(&old.from_uid.as_str())
                        && (old.steps == feed.steps || !(needs_same_steps || needs_filters))
                        && (!needs_filters || old.filters == *conditions)
                        && (!needs_columns || has_same_columns(old, feed))
                };
                if pair.is_none() {
                    *pair = removed
                        .iter()
                        .position(continues)
                        .map(|at| removed.remove(at));
                }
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
    ) -> impl Iterator<Item = (usize, &'s Feed, Option<&'a OldFeed>)> {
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
    ) -> Vec<(&'s Feed, &'a OldFeed)> {
        let own = self.of(stage).filter(|(input, ..)| *input == number);
        own.filter_map(|(_, feed, old)| Some((feed, old?)))
            .collect()
    }
}
