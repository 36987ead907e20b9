//! Compares the parameters of an operator with those in the snapshot. A difference counts unless a rule proves it harmless.

use std::collections::BTreeSet;

use weir_proto::v1;
use weir_proto::v1::operator_definition::Feed as StoredFeed;
use weir_proto::v1::parameters::{Parameter, Rule};

use super::feeds::FeedPairs;
use crate::definition::{Cause, Doubt};
use crate::parameters::FALLIBLE_INPUT;
use crate::stage::Stage;

/// A parameter that has changed, although no rule proves that harmless.
pub(super) struct Difference {
    pub rule: Rule,
    /// Such as "option 'source.charset' of table 'visits' has changed".
    pub reason: String,
}

impl Difference {
    pub fn identifies_data(&self) -> bool {
        matches!(self.rule, Rule::Location | Rule::Address)
    }

    pub fn doubt(&self) -> Doubt {
        let cause = match self.rule {
            Rule::Unproved => Cause::Decoding,
            Rule::Location => Cause::Location,
            Rule::Address
            | Rule::FromNowOn
            | Rule::Tolerance
            | Rule::Retention
            | Rule::Watermark => Cause::Coverage,
        };
        Doubt {
            reason: self.reason.as_str().into(),
            cause,
        }
    }
}

/// The differences of the operator itself. Empty if the snapshot has no parameters.
pub(super) fn of_operator(
    old: &v1::OperatorDescription,
    new: &v1::OperatorDescription,
) -> Vec<Difference> {
    let (Some(was), Some(is)) = (&old.definition, &new.definition) else {
        return Vec::new();
    };
    let owner = if is.table.is_empty() {
        format!("'{}'", new.operator_name)
    } else {
        format!("table '{}'", is.table)
    };
    let pairs = [
        (&was.parameters, &is.parameters),
        (&was.user_code_parameters, &is.user_code_parameters),
    ];
    let pairs = pairs
        .into_iter()
        .filter_map(|(was, is)| was.as_ref().zip(is.as_ref()));
    pairs
        .flat_map(|(was, is)| between(was, is, &owner))
        .collect()
}

/// Adds a doubt to each feed whose operators have other parameters. `owner` names an operator by its position in the flow.
pub(super) fn mark_feeds(
    stage: &mut Stage<'_>,
    pairs: &FeedPairs<'_>,
    new: &v1::OperatorDescription,
    owner: impl Fn(usize) -> String,
) {
    let described = new
        .definition
        .iter()
        .flat_map(|definition| &definition.feeds);
    let feeds = stage.inputs.iter_mut().flat_map(|input| &mut input.feeds);
    for ((feed, old), new) in feeds.zip(&pairs.old).zip(described) {
        let Some(old) = old else { continue };
        let mut differences = of_other_operators(old, new);
        let mut old_steps = Vec::from_iter(old.steps.iter().zip(&old.step_parameters));
        // The feed's steps have the table names of the snapshot. Added and removed steps have rules of their own.
        for ((step, index), is) in feed
            .steps
            .iter()
            .zip(&feed.step_operators)
            .zip(&new.step_parameters)
        {
            if let Some(at) = old_steps.iter().position(|(old, _)| *old == step) {
                differences.extend(between(old_steps.remove(at).1, is, &owner(*index)));
            }
        }
        feed.doubts
            .extend(differences.iter().map(Difference::doubt));
    }
}

fn of_other_operators(old: &StoredFeed, new: &StoredFeed) -> Vec<Difference> {
    let both = old.parameters.as_ref().zip(new.parameters.as_ref());
    both.map_or_else(Vec::new, |(was, is)| between(was, is, "the query"))
}

fn between(old: &v1::Parameters, new: &v1::Parameters, owner: &str) -> Vec<Difference> {
    let was_tolerant = old
        .by_name
        .values()
        .any(|parameter| parameter.rule() == Rule::Tolerance);
    let names: BTreeSet<&String> = old.by_name.keys().chain(new.by_name.keys()).collect();
    let difference = |name: &String| {
        let (was, is) = (old.by_name.get(name), new.by_name.get(name));
        let parameter = is.or(was)?;
        let is_harmless = match parameter.rule() {
            _ if values(was) == values(is) => true,
            _ if parameter.is_of_column && (was.is_none() || is.is_none()) => true,
            // The setting of the dead-letter table reports that it was added or removed.
            _ if name == FALLIBLE_INPUT && (was.is_none() || is.is_none()) => true,
            Rule::Tolerance => !was_tolerant,
            Rule::Retention => was.is_none(),
            Rule::Unproved | Rule::Location | Rule::Address | Rule::FromNowOn | Rule::Watermark => {
                false
            }
        };
        (!is_harmless).then(|| Difference {
            rule: parameter.rule(),
            reason: reason(name, parameter.rule(), owner),
        })
    };
    names.into_iter().filter_map(difference).collect()
}

fn values(parameter: Option<&Parameter>) -> &[String] {
    parameter.map_or(&[], |parameter| &parameter.values)
}

fn reason(name: &str, rule: Rule, owner: &str) -> String {
    match name.rsplit_once('.').filter(|_| !name.contains('\'')) {
        _ if rule == Rule::Retention => {
            format!("the TTL of {owner} has changed, and expired state does not return")
        }
        _ if name.starts_with("setting ") => format!("{name} has changed"),
        Some((message, _)) if message.ends_with("Environment") || message == "Artifact" => {
            "the files or packages of its functions and connectors have changed".to_owned()
        }
        Some(("QuietAdvance", _) | ("WatermarkSpec", "quiet")) => {
            format!(
                "option 'scan.watermark.advance-when-quiet' of {owner} or its WATERMARK has changed"
            )
        }
        Some((_, field)) => format!(
            "the {} of {owner} has changed",
            field.trim_end_matches("_ms").replace('_', " ")
        ),
        None => format!("{name} of {owner} has changed"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(entries: &[(&str, Rule, &str)]) -> v1::Parameters {
        let entry = |(name, rule, value): &(&str, Rule, &str)| {
            let parameter = Parameter {
                values: vec![(*value).to_owned()],
                rule: (*rule).into(),
                is_of_column: false,
            };
            ((*name).to_owned(), parameter)
        };
        v1::Parameters {
            by_name: entries.iter().map(entry).collect(),
        }
    }

    fn is_harmless(old: &[(&str, Rule, &str)], new: &[(&str, Rule, &str)]) -> bool {
        between(&parameters(old), &parameters(new), "'sum'").is_empty()
    }

    #[test]
    fn only_the_first_time_to_live_is_harmless() {
        let [short, long] =
            ["900", "1000"].map(|millis| [("Rank.state_ttl_ms", Rule::Retention, millis)]);
        assert!(is_harmless(&[], &long));
        assert!(!is_harmless(&short, &long) && !is_harmless(&long, &[]));
    }

    #[test]
    fn only_the_first_tolerance_is_harmless() {
        let [first, second] =
            ["option 'a'", "option 'b'"].map(|name| (name, Rule::Tolerance, "true"));
        assert!(is_harmless(&[], &[first, second]));
        assert!(!is_harmless(&[first], &[first, second]) && !is_harmless(&[first], &[]));
    }

    #[test]
    fn a_rule_of_a_later_release_proves_nothing() {
        let mut old = parameters(&[("Rank.tie_breaker", Rule::FromNowOn, "1")]);
        old.by_name
            .values_mut()
            .for_each(|parameter| parameter.rule = 99);
        let [difference] = &between(&old, &parameters(&[]), "'top'")[..] else {
            panic!()
        };
        assert!(difference.doubt().affects_retractions());
        assert_eq!(difference.reason, "the tie breaker of 'top' has changed");
    }
}
