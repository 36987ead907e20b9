//! Records the types in which a stage's input is computed. A definition leaves them out, so that columns can be widened, but
//! `a * b` has another value as a BIGINT if it overflowed as an INT. It also leaves out whether a cast is explicit, and so cuts strings.

use std::collections::{BTreeMap, BTreeSet};

use weir_proto::v1::operator::Kind;

use crate::definition::{Cause, Definition, named, of_expression};
use crate::stage::Stage;

/// Entries of `OperatorDescription.definitions`. One text can occur with several types, which are separated by spaces.
pub(crate) fn entries(stage: &Stage<'_>) -> BTreeMap<String, String> {
    let condition = join_condition(stage);
    let of_feeds = stage
        .feeds()
        .flat_map(|(_, feed)| feed.columns.iter().chain(feed.selectors()));
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for value in of_feeds.chain(&condition) {
        if value.arithmetic != 0 {
            found.entry(key(value)).or_default().insert(digest(value));
        }
        if value.cuts != 0 {
            found
                .entry(cuts_key(value))
                .or_default()
                .insert(format!("{:x}", value.cuts));
        }
    }
    found
        .into_iter()
        .map(|(key, digests)| (key, Vec::from_iter(digests).join(" ")))
        .collect()
}

/// `Some` if a value of the stage with the `new` entries was computed in other types.
pub(crate) fn difference(
    value: &Definition,
    old: &BTreeMap<String, String>,
    new: &BTreeMap<String, String>,
) -> Option<Cause> {
    let (key, own) = (key(value), digest(value));
    let (was, is) = old.get(&key).zip(new.get(&key))?;
    let differs_from = |digit: usize| {
        let has = |digests: &str, digest: &str| {
            digests
                .split(' ')
                .any(|other| other.get(digit..) == digest.get(digit..))
        };
        !has(was, &own) || was.split(' ').any(|digest| !has(is, digest))
    };
    if differs_from(own.len() / 2) {
        Some(Cause::Rounding)
    } else {
        differs_from(0).then_some(Cause::Overflow)
    }
}

/// Whether an explicit cast of the value has become implicit, or the reverse.
pub(crate) fn cuts_differently(
    value: &Definition,
    old: &BTreeMap<String, String>,
    new: &BTreeMap<String, String>,
) -> bool {
    let key = cuts_key(value);
    old.get(&key)
        .zip(new.get(&key))
        .is_some_and(|(was, is)| was != is)
}

fn cuts_key(value: &Definition) -> String {
    format!("cuts of {}", value.text())
}

fn key(value: &Definition) -> String {
    format!("arithmetic of {}", value.text())
}

fn digest(value: &Definition) -> String {
    format!("{:016x}", value.arithmetic)
}

/// Stands for what a join computes itself. The subject has the text of that.
pub(crate) fn join_condition(stage: &Stage<'_>) -> Option<Definition> {
    let condition = match &stage.kind {
        Kind::Join(spec) => &spec.condition,
        Kind::MultiJoin(spec) => &spec.condition,
        Kind::WindowJoin(spec) => &spec.condition,
        Kind::IntervalJoin(spec) => &spec.join.as_ref()?.condition,
        Kind::TemporalJoin(spec) => &spec.join.as_ref()?.condition,
        _ => return None,
    };
    let fields = stage.inputs.iter().flat_map(|input| &input.fields);
    let columns: Vec<Definition> = fields
        .map(|field| named("").of_type(field.data_type()))
        .collect();
    let mut value = named("the join condition");
    value.arithmetic = of_expression(condition.as_ref(), &columns).arithmetic;
    Some(value)
}
