//! What the worker does for each row of an aggregation.

use weir_dataflow::RowKind;

/// The accumulator to which a row is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Stored,
    /// The group has no rows. As in Flink, nothing remains of those that were retracted.
    New,
    /// That of the group's previous row in this batch.
    Previous,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Step {
    /// 1 accumulates, -1 retracts, and 0 skips a retraction from an empty group.
    pub sign: i8,
    pub start: Start,
    /// The accumulator and the result after this row are needed.
    pub emits: bool,
}

/// `rows` gives each row's group and kind, and `counts` the number of rows that each group has.
pub(super) fn steps(
    rows: impl Iterator<Item = (usize, RowKind)>,
    mut counts: Vec<i64>,
    every_change: bool,
) -> Vec<Step> {
    let mut latest: Vec<Option<usize>> = vec![None; counts.len()];
    let mut steps: Vec<Step> = Vec::new();
    for (group, kind) in rows {
        let (is_empty, previous) = (counts[group] <= 0, latest[group].replace(steps.len()));
        let sign = if kind.is_retraction() {
            -i8::from(!is_empty)
        } else {
            1
        };
        if let Some(previous) = previous {
            steps[previous].emits &= every_change;
        }
        counts[group] += i64::from(sign);
        steps.push(Step {
            sign,
            start: match previous {
                _ if is_empty => Start::New,
                Some(_) => Start::Previous,
                None => Start::Stored,
            },
            emits: counts[group] > 0,
        });
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::Start::{New, Previous, Stored};
    use super::*;
    use RowKind::{Delete, Insert};

    #[test]
    fn an_emptied_group_starts_again_and_only_the_last_row_emits() {
        let rows = [
            (0, Delete),
            (0, Delete),
            (1, Insert),
            (0, Insert),
            (0, Insert),
        ];
        let run = |every_change| {
            let steps = steps(rows.into_iter(), vec![1, 1], every_change).into_iter();
            Vec::from_iter(steps.map(|step| (step.sign, step.start, step.emits)))
        };
        let mut expected = [
            (-1, Stored, false),
            (0, New, false),
            (1, Stored, true),
            (1, New, false),
            (1, Previous, true),
        ];
        assert_eq!(run(false), expected);
        expected[3].2 = true;
        assert_eq!(run(true), expected);
    }
}
