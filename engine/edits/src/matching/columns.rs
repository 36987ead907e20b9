//! Finds the old column that each input column continues.

use weir_proto::v1::operator_definition as stored;

use crate::definition::{Definition, named, union};
use crate::identity::position;
use crate::stage::{Feed, Input};

/// Where a column of the job comes from.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    /// What the snapshot calls it; something unused if it is new.
    pub old_name: String,
    pub relation: Relation,
    /// Its old position, if the snapshot has definitions.
    pub place: Option<usize>,
}

#[derive(Debug, Clone)]
pub(super) enum Relation {
    /// With its definition in the snapshot, if that is known.
    Same(Option<Definition>),
    /// It has the name of an old column with this definition.
    Changed(String),
    New,
}

/// For each of `new` columns, an unused one of `old` columns that passes the earliest of the tests, and the number of that test.
pub(super) fn assign(
    new: usize,
    old: usize,
    tests: &[&dyn Fn(usize, usize) -> bool],
) -> Vec<Option<(usize, usize)>> {
    let (mut found, mut is_used) = (vec![None; new], vec![false; old]);
    for (number, test) in tests.iter().enumerate() {
        for (column, found) in found
            .iter_mut()
            .enumerate()
            .filter(|(_, found)| found.is_none())
        {
            if let Some(from) = (0..old).find(|from| !is_used[*from] && test(column, *from)) {
                is_used[from] = true;
                *found = Some((from, number));
            }
        }
    }
    found
}

/// The origins of the columns of an input. `feeds` are its feeds that continue old ones.
pub(super) fn origins(
    number: usize,
    input: &Input,
    old: &stored::Input,
    feeds: &[(&Feed, &stored::Feed)],
) -> Vec<Origin> {
    let has_same_name =
        |column: usize, from: usize| *input.fields[column].name() == old.names[from];
    let is_same = |column: usize, from: usize| has_same_definition(feeds, column, from);
    let found = assign(
        input.fields.len(),
        old.names.len(),
        &[
            &|column, from| has_same_name(column, from) && is_same(column, from),
            &|column, from| !input.columns[column].text().is_empty() && is_same(column, from),
            // The fields of a packed row are named by their positions.
            &|column, from| column < input.key_count() && has_same_name(column, from),
        ],
    );
    let origin = |(column, found): (usize, Option<(usize, usize)>)| {
        let Some((from, test)) = found else {
            return Origin::new(number, column);
        };
        let was = old_definition(feeds, from);
        Origin {
            old_name: position(number, from),
            relation: if test < 2 {
                Relation::Same(Some(was))
            } else {
                Relation::Changed(was.text().to_owned())
            },
            place: Some(from),
        }
    };
    found.into_iter().enumerate().map(origin).collect()
}

/// The old column among `candidates` that has the values of a column, even if another one continues it.
pub(super) fn twin(
    number: usize,
    column: usize,
    mut candidates: impl Iterator<Item = usize>,
    feeds: &[(&Feed, &stored::Feed)],
) -> Option<Origin> {
    let from = candidates.find(|from| has_same_definition(feeds, column, *from))?;
    let was = Some(old_definition(feeds, from)).filter(|was| !was.text().is_empty())?;
    Some(Origin {
        old_name: position(number, from),
        relation: Relation::Same(Some(was)),
        place: Some(from),
    })
}

fn has_same_definition(feeds: &[(&Feed, &stored::Feed)], column: usize, from: usize) -> bool {
    let mut texts = feeds
        .iter()
        .map(|(feed, old)| (feed.columns.get(column), old.columns.get(from)));
    texts.all(|texts| matches!(texts, (Some(is), Some(was)) if is.text() == was))
}

fn old_definition(feeds: &[(&Feed, &stored::Feed)], from: usize) -> Definition {
    let branches = feeds.iter().filter_map(|(_, old)| old.columns.get(from));
    union(&branches.map(|text| stored_text(text)).collect::<Vec<_>>())
}

/// A stored text may be shortened already.
fn stored_text(text: &str) -> Definition {
    let mut definition = named("");
    definition.canonical = (!text.is_empty()).then(|| text.into());
    definition
}

impl Origin {
    pub fn new(input: usize, column: usize) -> Self {
        Self {
            old_name: format!("{{{input}.new {column}}}"),
            relation: Relation::New,
            place: None,
        }
    }
}
