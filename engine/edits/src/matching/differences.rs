//! Compares the parameters of two jobs. A difference counts unless a rule proves it harmless.

use std::collections::BTreeSet;

use weir_common::impact::{Impact, Rule};
use weir_proto::v1::operator::Kind;

use super::Context;
use crate::definition::{Cause, Doubt};
use crate::parameters::{FALLIBLE_INPUT, Parameter, Parameters, REQUIRED_COLUMNS};
use crate::stage::Stage;

/// A parameter that has changed, although no rule proves that harmless.
pub(super) struct Difference {
    impact: Impact,
    /// Such as "option 'source.charset' of table 'visits' has changed".
    pub reason: String,
}

impl Difference {
    pub fn identifies_data(&self) -> bool {
        matches!(self.impact, Impact::Identity(_))
    }

    pub fn has_rule(&self, rule: Rule) -> bool {
        self.impact.rule() == Some(rule)
    }

    pub fn doubt(&self) -> Doubt {
        let cause = match self.impact {
            Impact::Identity(Rule::Unproved) => Cause::Location,
            Impact::Results(Rule::Unproved | Rule::Encoding) => Cause::Values,
            _ => Cause::Coverage,
        };
        Doubt::new(cause, self.reason.clone())
    }
}

/// The differences of the operator itself.
pub(super) fn of_stages(
    context: &Context<'_>,
    old: &Stage<'_>,
    new: &Stage<'_>,
) -> Vec<Difference> {
    let Some([was, is]) = &context.parameters else {
        return Vec::new();
    };
    let owner = match &new.kind {
        Kind::Source(source) => format!("table '{}'", source.table),
        Kind::Sink(sink) => format!("table '{}'", sink.table),
        _ => format!("'{}'", new.operator.name),
    };
    let mut own = [was.of_stage(old), is.of_stage(new)];
    // A built-in sink that continues a jar's has other parameters.
    if matches!(new.kind, Kind::Sink(_))
        && old.operator.jar().is_some()
        && new.operator.jar().is_none()
    {
        let [before, now] = &mut own;
        before.0.retain(|name, _| now.0.contains_key(name));
        now.0.retain(|name, _| before.0.contains_key(name));
    }
    let mut differences = between(&own[0], &own[1], &owner);
    if let Some((was, is)) = was.of_user_code(old).zip(is.of_user_code(new)) {
        differences.extend(between(was, is, &owner));
    }
    differences
}

/// Takes the positions of operators without state in the old flow, and in the new one.
pub(super) fn of_paths(
    context: &Context<'_>,
    [old, new]: [&[usize]; 2],
    owner: &str,
) -> Vec<Doubt> {
    let both = context.parameters.iter();
    let differences =
        both.flat_map(|[was, is]| between(&was.of_path(old), &is.of_path(new), owner));
    differences.map(|difference| difference.doubt()).collect()
}

fn between(old: &Parameters, new: &Parameters, owner: &str) -> Vec<Difference> {
    let is_tolerance = |parameter: &Parameter| parameter.impact.rule() == Some(Rule::Tolerance);
    let was_tolerant = old.0.values().any(is_tolerance);
    let names: BTreeSet<&String> = old.0.keys().chain(new.0.keys()).collect();
    let difference = |name: &String| {
        let (was, is) = (old.0.get(name), new.0.get(name));
        let parameter = is.or(was)?;
        let is_harmless = match was.zip(is) {
            Some((was, is)) => was.values == is.values,
            // These come and go with a tolerance.
            None if [FALLIBLE_INPUT, REQUIRED_COLUMNS].contains(&name.as_str()) => true,
            None => is_tolerance(parameter) && !was_tolerant,
        };
        let impact = parameter.impact;
        let reason = match impact.rule() {
            _ if is_harmless => return None,
            Some(Rule::Retention) if was.is_none() => {
                format!("{owner} has a TTL now, so the results of an idle key start over")
            }
            Some(Rule::Retention) => {
                format!("the TTL of {owner} has changed, and expired state does not return")
            }
            _ => reason(name, owner),
        };
        Some(Difference { impact, reason })
    };
    names.into_iter().filter_map(difference).collect()
}

fn reason(name: &str, owner: &str) -> String {
    match name.rsplit_once('.').filter(|_| !name.contains('\'')) {
        _ if name.starts_with("setting ") => format!("{name} has changed"),
        Some((message, _)) if message.ends_with("Environment") || message == "Artifact" => {
            "the files or packages of its functions and connectors have changed".to_owned()
        }
        Some(("QuietAdvance", _) | ("WatermarkSpec", "quiet")) => {
            format!(
                "option 'scan.watermark.advance-when-quiet' of {owner} or its WATERMARK has changed"
            )
        }
        Some((_, "has_deletion_times")) => {
            format!("the deletions in the table of {owner} now end their versions at other times")
        }
        Some((_, "splits_sessions")) => {
            "a retraction does not shorten or split the sessions that are open now".to_owned()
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

    fn is_harmless(old: &[(&str, Rule, &str)], new: &[(&str, Rule, &str)]) -> bool {
        let [old, new] = [old, new].map(|entries| {
            let mut parameters = Parameters::default();
            for (name, rule, value) in entries {
                parameters.add(*name, Impact::Results(*rule), value);
            }
            parameters
        });
        between(&old, &new, "'sum'").is_empty()
    }

    #[test]
    fn no_change_of_a_time_to_live_is_harmless() {
        let [short, long] =
            ["900", "1000"].map(|millis| [("Rank.state_ttl_ms", Rule::Retention, millis)]);
        assert!(is_harmless(&long, &long));
        assert!(!is_harmless(&[], &long) && !is_harmless(&long, &[]));
        assert!(!is_harmless(&short, &long) && !is_harmless(&long, &short));
    }

    #[test]
    fn accepting_lost_output_is_not_harmless() {
        let accepted = [("option 'sink.lost-files'", Rule::LostOutput, "ignore")];
        assert!(is_harmless(&accepted, &accepted) && !is_harmless(&[], &accepted));
    }

    #[test]
    fn only_the_first_tolerance_is_harmless() {
        let [first, second] =
            ["option 'a'", "option 'b'"].map(|name| (name, Rule::Tolerance, "true"));
        assert!(is_harmless(&[], &[first, second]));
        assert!(!is_harmless(&[first], &[first, second]) && !is_harmless(&[first], &[]));
    }
}
