//! Finds the old column that each input column continues.

use crate::definition::{Definition, Op};
use crate::stage::{Feed, Input, Stage};

/// Where a column of the job comes from. The number is the position of an old column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// It has the same shape on all feeds.
    Same(usize),
    /// It has only the same name.
    Changed(usize),
    New,
}

impl Origin {
    pub fn place(self) -> Option<usize> {
        match self {
            Self::Same(from) | Self::Changed(from) => Some(from),
            Self::New => None,
        }
    }
}

/// The origins of the columns of an input. `feeds` are its feeds that continue old ones, each with that.
pub(super) fn origins(input: &Input, old: &Input, feeds: &[(&Feed, &Feed)]) -> Vec<Origin> {
    let has_same_name = |at: usize, from: usize| input.fields[at].name() == old.fields[from].name();
    let is_same = |at: usize, from: usize| has_same_shape(feeds, at, from);
    let tests: [&dyn Fn(usize, usize) -> Option<Origin>; 3] = [
        &|at, from| (has_same_name(at, from) && is_same(at, from)).then_some(Origin::Same(from)),
        &|at, from| is_same(at, from).then_some(Origin::Same(from)),
        // The fields of a packed row are named by their positions.
        &|at, from| {
            (at < input.key_count() && has_same_name(at, from)).then_some(Origin::Changed(from))
        },
    ];
    let mut found = vec![Origin::New; input.fields.len()];
    let mut unused = Vec::from_iter(0..old.fields.len());
    for test in tests {
        for (at, origin) in found.iter_mut().enumerate() {
            if *origin == Origin::New
                && let Some(passed) = unused.iter().find_map(|from| test(at, *from))
            {
                unused.retain(|from| Some(*from) != passed.place());
                *origin = passed;
            }
        }
    }
    found
}

pub(super) fn has_same_shape(feeds: &[(&Feed, &Feed)], at: usize, from: usize) -> bool {
    feeds.iter().all(|(feed, old)| {
        let columns = feed.columns.get(at).zip(old.columns.get(from));
        columns.is_some_and(|(is, was)| is.shape() == was.shape())
    })
}

/// The columns of an input with the identities of those that they continue. `place` says which those are.
pub(super) fn identified(
    [stage, old]: [&Stage<'_>; 2],
    input: usize,
    place: impl Fn(usize) -> Option<usize>,
) -> Vec<Definition> {
    let mut columns = stage.inputs[input].columns.clone();
    for (column, definition) in columns.iter_mut().enumerate() {
        definition.identify(match place(column) {
            Some(from) => old.inputs[input].columns[from].op().clone(),
            None => Op::NewInput { input, column },
        });
    }
    columns
}
