//! Mutates SQL, and checks the verdict of each edit by running it.
//!
//! A case takes a query of `tests/sql` or of the differential tester, varies it, and edits it in many ways. The first version
//! reads a part of the input and the next one the rest, from the state that the edit analysis hands over. `trial` compares the
//! sink with that of the last version over all input. Each edit is also made in reverse. Some are followed by a second one, and some are made by a backfill.
//!
//! A case has about [`EDITS`] edits. `WEIR_RANDOM_FAILURES=1000` collects failures instead of ending at the third.

mod clauses;
mod corpus;
mod definitions;
mod destination;
mod expressions;
mod history;
mod input;
mod joins;
mod listed;
mod mutation;
mod run;
mod scope;
mod script;
mod syntax;
mod trial;
mod types;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use weir_proto::v1::edit_verdict::Kind as Verdict;

use super::failure::Failure;
use super::{backfills, check_first_seeds};
use history::History;
use input::{DELETIONS, Record, random_records};
use mutation::{Effect, Mutant, Purpose, mutant};
use run::{Leg, Schedule, Start};
use script::{SinkColumns, Version};
use trial::{Finding, Promise, Trial};

const EDITS: usize = 25;

/// Bounds the search for a script that plans.
const ATTEMPTS: usize = 10;

/// Of a first version. The time of an edit grows with both.
const OPERATORS_MAX: usize = 12;
const COLUMNS_MAX: usize = 8;

const PERMISSIONS: [&str; 3] = ["sources", "expressions", "filters"];

/// How often each verdict was given, and what its trial found.
type Tally = Mutex<BTreeMap<(&'static str, Option<Finding>), u32>>;

struct Case<'a> {
    seed: u64,
    records: Vec<Record>,
    random: SmallRng,
    tally: &'a Tally,
    edits: usize,
    failures: Vec<String>,
}

/// A first version, and an input of which it makes some rows.
fn first_version(seed: u64, random: &mut SmallRng) -> Option<(Version, Vec<Record>)> {
    let (mut script, samples) = corpus::random_case(random)?;
    // A key that names no column is replaced by that of the query.
    script
        .sink
        .key
        .extend(random.random_bool(0.6).then(String::new));
    let is_small = |version: &Version| {
        version.operators().count() <= OPERATORS_MAX
            && version.script.sink.columns.len() <= COLUMNS_MAX
    };
    let mut version = script.plan(SinkColumns::OfQuery).filter(is_small)?;
    for _ in 0..random.random_range(0..7) {
        if let Some(grown) = (0..ATTEMPTS).find_map(|_| mutant(&version, Purpose::Growth, random)) {
            version = Some(grown.version).filter(is_small).unwrap_or(version);
        }
    }
    // Almost every edit is exact for a sink that keeps its rows.
    if version.script.sink.key.is_empty() && !version.is_updating() && random.random_bool(0.6) {
        return None;
    }
    let records = [0.35, 0.35, 0.1, 0.0]
        .into_iter()
        .find_map(|share_of_edges| {
            let records = random_records(&version.script, &samples, share_of_edges, random);
            let alone = History::of(&version).trial(seed);
            let outcome = alone.reference(&records, Schedule::usual(seed)).ok()?;
            (!outcome.contents.is_empty()).then_some(records)
        })?;
    Some((version, records))
}

impl Case<'_> {
    fn count(&self, verdict: &'static str, finding: Option<Finding>) {
        *self
            .tally
            .lock()
            .unwrap()
            .entry((verdict, finding))
            .or_default() += 1;
    }

    fn attempt(&mut self, verdict: &'static str, trial: Trial<'_>, story: &str) -> Finding {
        let finding = trial.check(&self.records).unwrap_or_else(|failure| {
            self.failures.push(failure.in_case(story).to_string());
            Finding::IsFalse
        });
        self.count(verdict, Some(finding));
        finding
    }

    fn edit(&mut self, history: &History<'_>, edit: Mutant) {
        let Mutant {
            version: mut new,
            mutations,
            effect,
        } = edit;
        self.edits += 1;
        let old = history.last();
        if self
            .random
            .random_bool(if history.promise == Promise::Exact {
                0.025
            } else {
                0.25
            })
        {
            self.backfill(
                history,
                &new,
                &history.story_with(&new, &format!("{mutations}: by backfill")),
            );
        }
        let judged = new.follow(old);
        let summary = match &judged {
            Ok(verdict) => format!("{:?} {}", verdict.kind(), verdict.summary),
            Err(refusal) => format!("Refused {}", refusal.message),
        };
        let story = history.story_with(&new, &format!("{mutations}: {summary}"));
        let kind = judged.ok().map(|verdict| verdict.kind());
        // The first or last row of a key is stored as one value, whose fields cannot be reordered.
        // TO_CHANGELOG shows the changes that mini-batches merge.
        let is_exempt =
            summary.contains("VALUE($row)' changed") || summary.contains("mini-batching of");
        if effect == Effect::Harmless && !is_exempt && kind != Some(Verdict::Exact) {
            self.failures
                .push(Failure::InexactVerdict.in_case(&story).to_string());
        }
        let Some(kind) = kind else {
            self.count("refused", None);
            if self.random.random_bool(0.1) {
                self.permit(history, new, story);
            }
            return;
        };
        let history = history.then(&new, history.promise_with(kind, effect), story);
        let name = if kind == Verdict::Exact {
            "exact"
        } else {
            "from now on"
        };
        let holds = self.attempt(name, history.trial(self.seed), &history.story) == Finding::Holds;
        let share_of_sequels = if kind == Verdict::Exact { 0.15 } else { 0.7 };
        while holds
            && history.versions.len() == 2
            && self.edits < EDITS
            && self.random.random_bool(share_of_sequels)
        {
            if let Some(second) = self.mutant(&new) {
                self.edit(&history, second);
            }
        }
    }

    /// A refused edit must start if the permissions make it accepted.
    fn permit(&mut self, history: &History<'_>, mut new: Version, story: String) {
        for permission in PERMISSIONS {
            let key = format!("execution.state-recovery.allow-changed-{permission}");
            new.graph.options.insert(key, "true".to_owned());
        }
        if new.follow(history.last()).is_ok() {
            let history = history.then(&new, Promise::Start, story + "-- with all permissions\n");
            self.attempt(
                "again with permissions",
                history.trial(self.seed),
                &history.story,
            );
        }
    }

    fn backfill(&mut self, history: &History<'_>, new: &Version, story: &str) {
        let earlier = Vec::from_iter(history.versions.iter().map(|version| &version.graph));
        let Some([first, last]) = backfills::exact_rounds(&earlier, &new.graph) else {
            return self.count("again by backfill: refused or inexact", None);
        };
        let round = |graph, start, parts| Leg {
            version: new,
            graph,
            start,
            parts,
        };
        let mut legs = history.legs(2);
        legs.extend([
            round(&first, Start::Empty, 0..1),
            round(&last, Start::Continued, 1..2),
            // A restart after the final checkpoint repeats nothing.
            round(&last, Start::Continued, 2..2),
            Leg::of(new, Start::Continued, 2..DELETIONS),
        ]);
        let trial = Trial {
            legs,
            promise: Promise::Exact,
            seed: self.seed,
        };
        self.attempt("again by backfill: exact", trial, story);
    }

    fn mutant(&mut self, old: &Version) -> Option<Mutant> {
        (0..ATTEMPTS).find_map(|_| mutant(old, Purpose::Edit, &mut self.random))
    }
}

fn check_case(seed: u64, tally: &Tally) -> Result<(), Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let first = (0..10 * ATTEMPTS).find_map(|_| first_version(seed, &mut random));
    let (first, records) = first.expect("most queries can be edited");
    let mut case = Case {
        seed,
        records,
        random,
        tally,
        edits: 0,
        failures: Vec::new(),
    };
    let mut seen = BTreeSet::new();
    for _ in 0..2 * EDITS {
        if case.edits >= EDITS {
            break;
        }
        let Some(edit) = case
            .mutant(&first)
            .filter(|edit| seen.insert(edit.version.text.clone()))
        else {
            continue;
        };
        case.edit(&History::of(&edit.version), edit.undone(&first));
        case.edit(&History::of(&first), edit);
    }
    if case.failures.is_empty() {
        Ok(())
    } else {
        Err(Failure::Rows(case.failures.join("\n====\n")))
    }
}

#[test]
fn an_edit_does_what_its_verdict_says() {
    let tally = Tally::default();
    let checked =
        std::panic::catch_unwind(|| check_first_seeds(5, |seed| check_case(seed, &tally)));
    for ((verdict, finding), count) in tally.into_inner().unwrap() {
        let finding = finding.map_or(String::new(), |finding| format!(" ({finding:?})"));
        println!("{count:>7} {verdict}{finding}");
    }
    checked.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}
