//! The versions of a script, and what the verdicts of their edits promise.

use std::collections::BTreeSet;

use weir_proto::v1::edit_verdict::Kind as Verdict;

use super::input::DELETIONS;
use super::mutation::Effect;
use super::run::{Leg, Start};
use super::script::Version;
use super::trial::{Promise, Trial};

pub struct History<'a> {
    pub versions: Vec<&'a Version>,
    pub promise: Promise,
    /// For a failure's message.
    pub story: String,
}

impl<'a> History<'a> {
    pub fn of(first: &'a Version) -> Self {
        Self {
            versions: vec![first],
            promise: Promise::Exact,
            story: first.text.clone(),
        }
    }

    pub fn last(&self) -> &'a Version {
        self.versions.last().unwrap()
    }

    /// Only the lines that differ are printed.
    pub fn story_with(&self, new: &Version, title: &str) -> String {
        let old = BTreeSet::from_iter(self.last().text.lines());
        let lines = Vec::from_iter(new.text.lines().filter(|line| !old.contains(line)));
        let gone = old
            .iter()
            .filter(|line| line.starts_with("SET") && !new.text.contains(**line));
        let gone = gone
            .map(|line| format!("-- without {line}\n"))
            .collect::<String>();
        format!("{}-- {title}\n{gone}{}\n", self.story, lines.join("\n"))
    }

    pub fn promise_with(&self, verdict: Verdict, effect: Effect) -> Promise {
        let old = self.last();
        let is_append_only = old.script.sink.key.is_empty() && !old.is_updating();
        match (&self.promise, verdict) {
            // An exact edit may put any value into the new rows of such a sink, also one that covers only new input.
            (Promise::Columns(_), _) if is_append_only => Promise::Deletions,
            (promise, Verdict::Exact) => promise.clone(),
            _ if effect != Effect::KeepsResults => Promise::Deletions,
            (Promise::Exact, _) => Promise::Columns(old.script.sink.names().cloned().collect()),
            (promise, _) => promise.clone(),
        }
    }

    pub fn then(&self, new: &'a Version, promise: Promise, story: String) -> Self {
        Self {
            versions: [self.versions.as_slice(), &[new]].concat(),
            promise,
            story,
        }
    }

    /// Each version reads one part of the input, and the last one the rest before the part `end`.
    pub fn legs(&self, end: usize) -> Vec<Leg<'a>> {
        let last = self.versions.len() - 1;
        let legs = self.versions.iter().enumerate().map(|(part, version)| {
            let start = if part == 0 {
                Start::Empty
            } else {
                Start::Edited
            };
            Leg::of(
                version,
                start,
                part..if part == last { end } else { part + 1 },
            )
        });
        legs.collect()
    }

    pub fn trial(&self, seed: u64) -> Trial<'a> {
        Trial {
            legs: self.legs(DELETIONS),
            promise: self.promise.clone(),
            seed,
        }
    }
}
