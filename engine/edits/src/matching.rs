//! Decides which operator of a job takes the state of each operator in a snapshot, and what that means for the results.
//!
//! It follows the job from its sources. An operator continues an old one that had the same subject and the same predecessors,
//! and a column continues the one with the same definition. Snapshots without definitions are matched by [`legacy`].

mod arguments;
mod columns;
mod differences;
mod doubts;
mod feeds;
mod jars;
mod late_rows;
mod legacy;
mod lineage;
mod pairing;
mod rename;
mod replacement;
mod sink;
mod source;
mod state;

use std::collections::{BTreeMap, BTreeSet};

use weir_dataflow::Result;
use weir_layout::compare::{Refusal, check_operator};
use weir_layout::describe::find;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::change::Change;
use crate::definition::Doubt;
use crate::flow::Flow;
use crate::stage::Stage;
use pairing::Pair;

/// The operator of the job that corresponds to one of the snapshot.
#[derive(Debug, Clone)]
pub(crate) struct Successor {
    pub uid: String,
    /// Changes that the job's settings allow.
    pub allowed: Vec<Change>,
    /// Changes that the job's settings do not allow.
    pub refused: Vec<Change>,
    /// Why the state cannot be migrated, whatever the settings are.
    pub incompatible: Option<Refusal>,
    /// The description in the snapshot with the names that its tables and columns have in the job.
    pub renamed: Option<v1::OperatorDescription>,
}

impl Successor {
    pub fn takes_state(&self) -> bool {
        self.refused.is_empty() && self.incompatible.is_none()
    }

    /// All reasons why it does not take the state.
    pub fn obstacles(&self) -> String {
        let changes = self.refused.iter().map(Change::to_string);
        let all: Vec<String> = changes.chain(self.incompatible.clone()).collect();
        all.join("; ")
    }
}

/// The operator of the job in the place of one that has no successor.
#[derive(Debug, Clone)]
pub(crate) struct Replacement {
    pub operator: String,
    /// How it differs.
    pub cause: String,
    /// The positions in the flow of itself and the operators that its rows reach.
    pub downstream: BTreeSet<usize>,
}

/// An edit that loses no state, but would leave wrong results.
#[derive(Debug, Clone)]
pub(crate) struct Objection {
    pub operator: String,
    pub reason: String,
    /// The permission that lifts it, if there is one.
    pub change: Option<Change>,
}

impl Objection {
    fn doubting(operator: String, doubt: Doubt, consequence: &str) -> Self {
        Self {
            operator,
            reason: format!("{}, {consequence}", doubt.reason),
            change: Some(Change::Values(doubt)),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Matching {
    /// By the UID in the snapshot.
    successors: BTreeMap<String, Successor>,
    /// For an operator without a successor: the one in its place, and how that differs.
    replacements: BTreeMap<String, Replacement>,
    /// Operators of the snapshot whose state is no longer needed, because their sink is now fed by its own key.
    pub obsolete: BTreeSet<String>,
    /// By the operator's position in the flow.
    pub objections: BTreeMap<usize, Vec<Objection>>,
    /// One clause for each result that covers only new rows.
    pub limitations: Vec<String>,
    /// Whether any entries are rewritten.
    pub migrates: bool,
    /// See [`crate::Edit::changes_values`].
    pub changes_values: bool,
    /// `Operator.added_accumulators` by the UID in the job.
    pub added_accumulators: BTreeMap<String, BTreeMap<String, u32>>,
}

/// What comparing one stage with its predecessor has found.
#[derive(Default)]
struct Findings {
    changes: Vec<Change>,
    incompatible: Option<Refusal>,
    renamed: Option<v1::OperatorDescription>,
    objections: Vec<Objection>,
    limitations: Vec<String>,
    migrates: bool,
    added_accumulators: BTreeMap<String, u32>,
    /// Why other rows may be late from here on.
    late_rows: BTreeSet<String>,
}

/// A comparison in progress.
struct Context<'a> {
    graph: &'a v1::JobGraph,
    flow: &'a Flow<'a>,
    wanted: &'a [v1::OperatorDescription],
    manifest: &'a v1::Manifest,
    /// The UID in the snapshot, by the stage's index.
    predecessors: BTreeMap<usize, &'a str>,
    /// The UIDs in the snapshot that stages of the current level continue.
    paired: BTreeSet<&'a str>,
    /// Stages whose rows depend on input from before the snapshot.
    continuing: BTreeSet<usize>,
    /// Stages that get input again which the old job has read.
    rereading: BTreeSet<usize>,
    /// The [`Findings::late_rows`] that no operator up to a stage has reported.
    late_rows: BTreeMap<usize, BTreeSet<String>>,
    matching: Matching,
}

impl Matching {
    /// `wanted` describes the graph.
    pub fn new(
        graph: &v1::JobGraph,
        wanted: &[v1::OperatorDescription],
        manifest: &v1::Manifest,
    ) -> Result<Self> {
        let flow = Flow::new(graph);
        let mut context = Context {
            graph,
            flow: &flow,
            wanted,
            manifest,
            predecessors: BTreeMap::new(),
            paired: BTreeSet::new(),
            continuing: BTreeSet::new(),
            rereading: BTreeSet::new(),
            late_rows: BTreeMap::new(),
            matching: Self::default(),
        };
        flow.walk(|stages| {
            let mut pairs = if context.has_definitions() {
                pairing::pairs(&context, stages)?
            } else {
                legacy::pairs(&context, stages)?
            };
            context.paired = pairs.values().map(|pair| pair.uid).collect();
            for stage in stages {
                context.settle(stage, pairs.remove(&stage.index))?;
            }
            Ok(())
        })?;
        jars::follow_tables(&mut context);
        legacy::keep_undescribed(&mut context);
        Ok(context.matching)
    }

    /// Dropping state does not help after such a change: the old rows are also in the sink, and
    /// their retractions still arrive.
    pub fn refuse_changed_functions(
        &self,
        manifest: &v1::Manifest,
    ) -> std::result::Result<(), Refusal> {
        // The first operator behind each function stands for those that follow it.
        let mut refusals: BTreeMap<&str, Refusal> = BTreeMap::new();
        for old in &manifest.descriptions {
            let successor = self.successor(&old.operator_uid);
            for change in successor.iter().flat_map(|it| &it.refused) {
                let Change::Function(name) = change else {
                    continue;
                };
                refusals.entry(name).or_insert_with(|| {
                    format!(
                        "the state of operator '{}' (uid {}) does not match the job: {change}; {}; \
                         otherwise start without state, and remove the old rows from the sink",
                        old.operator_name,
                        old.operator_uid,
                        change.way_to_keep()
                    )
                });
            }
        }
        if refusals.is_empty() {
            Ok(())
        } else {
            Err(Vec::from_iter(refusals.into_values()).join("\n"))
        }
    }

    /// The corresponding operator, whether or not it takes the state.
    pub fn successor(&self, old_uid: &str) -> Option<&Successor> {
        self.successors.get(old_uid)
    }

    /// The UID of the operator that takes the state.
    pub fn taker(&self, old_uid: &str) -> Option<&str> {
        let successor = self.successors.get(old_uid).filter(|it| it.takes_state())?;
        Some(&successor.uid)
    }

    /// The UID in the snapshot that an operator of the job corresponds to.
    pub fn predecessor(&self, new_uid: &str) -> Option<(&str, &Successor)> {
        let (old_uid, successor) = self.successors.iter().find(|(_, it)| it.uid == new_uid)?;
        Some((old_uid, successor))
    }

    pub fn replacement(&self, old_uid: &str) -> Option<&Replacement> {
        self.replacements.get(old_uid)
    }

    /// For state without a successor: a sentence on why the only unmatched operator of its kind
    /// cannot take it. Empty if there is no such operator.
    pub fn closest_match(
        &self,
        old: Option<&v1::OperatorDescription>,
        wanted: &[v1::OperatorDescription],
    ) -> String {
        let Some(old) = old else {
            return String::new();
        };
        let mut candidates = wanted
            .iter()
            .filter(|new| new.kind == old.kind && self.predecessor(&new.operator_uid).is_none());
        match (candidates.next(), candidates.next()) {
            (Some(new), None) => check_operator(old, new)
                .err()
                .map(|difference| format!(". The closest match is {difference}"))
                .unwrap_or_default(),
            _ => String::new(),
        }
    }
}

impl<'a> Context<'a> {
    fn has_definitions(&self) -> bool {
        let has_all = |all: &[v1::OperatorDescription]| {
            let mut native = all
                .iter()
                .filter(|one| one.kind != weir_layout::hosted::KIND);
            !all.is_empty() && native.all(|one| one.definition.is_some())
        };
        has_all(self.wanted) && has_all(&self.manifest.descriptions)
    }

    /// The operators of the snapshot that have no successor yet.
    fn unmatched(&self) -> impl Iterator<Item = &'a v1::OperatorDescription> {
        let all = self.manifest.descriptions.iter();
        all.filter(|old| !self.matching.successors.contains_key(&old.operator_uid))
    }

    fn description(&self, stage: &Stage<'_>) -> Result<&'a v1::OperatorDescription> {
        let missing = || {
            weir_dataflow::Error::Internal(format!("'{}' has no description", stage.operator.name))
        };
        find(self.wanted, &stage.operator.uid).ok_or_else(missing)
    }

    /// How messages name an operator between two stages.
    fn step_name(&self, index: usize) -> String {
        let operator = self.flow.operator(index);
        match &operator.kind {
            Some(Kind::LookupJoin(v1::LookupJoin {
                table: Some(table), ..
            })) => format!("lookup table '{}'", table.table),
            _ => format!("'{}'", operator.name),
        }
    }

    /// Records what becomes of a stage, and tells later stages what its columns hold.
    fn settle(&mut self, stage: &mut Stage<'_>, pair: Option<Pair<'a>>) -> Result<()> {
        let new = self.description(stage)?;
        let mut findings = Findings::default();
        let mut takes_state = false;
        if let Some(pair) = pair {
            if let Some(old) = pair.old {
                doubts::mark(stage, old, new);
                findings = match &stage.kind {
                    Kind::Source(_) => source::compare(self, stage, old, new),
                    Kind::Sink(_) => sink::compare(self, stage, old, new),
                    _ => state::compare(self, stage, &pair, new)?,
                };
                findings
                    .changes
                    .extend(Change::of_origins_and_functions(old, new));
                let functions = crate::functions::limitations(stage, old);
                self.matching.changes_values |=
                    !functions.is_empty() || doubts::reads_other_values(stage);
                findings.limitations.extend(functions);
            }
            let changes = std::mem::take(&mut findings.changes).into_iter();
            let (allowed, refused) = changes.partition(|change| change.is_allowed(self.graph));
            let successor = Successor {
                uid: stage.operator.uid.clone(),
                allowed,
                refused,
                incompatible: pair.obstacle.or(findings.incompatible.take()),
                renamed: findings.renamed.take(),
            };
            takes_state = successor.takes_state();
            self.predecessors.insert(stage.index, pair.uid);
            self.matching
                .successors
                .insert(pair.uid.to_owned(), successor);
        }
        if !takes_state {
            let cause = self.cause(stage, new);
            findings = self.without_state(stage, &cause);
        }
        let old_uid = self.predecessors.get(&stage.index).copied();
        late_rows::follow(self, stage, old_uid.filter(|_| takes_state), &mut findings);
        if takes_state
            || stage
                .feeds()
                .any(|(_, feed)| self.continuing.contains(&feed.from))
        {
            self.continuing.insert(stage.index);
        }
        let graph = self.graph;
        let stands = |objection: &Objection| {
            !objection
                .change
                .as_ref()
                .is_some_and(|change| change.is_allowed(graph))
        };
        self.matching
            .objections
            .entry(stage.index)
            .or_default()
            .extend(findings.objections.into_iter().filter(stands));
        // A verdict names only the first few, and lost state matters most.
        let limitations = &mut self.matching.limitations;
        let at = if !takes_state && stage.is_materializer() {
            0
        } else {
            limitations.len()
        };
        limitations.splice(at..at, findings.limitations);
        self.matching.migrates |= findings.migrates;
        self.matching
            .added_accumulators
            .insert(stage.operator.uid.clone(), findings.added_accumulators);
        let is_known = |old: &v1::OperatorDescription| {
            old.origins
                .iter()
                .any(|origin| new.origins.contains(origin))
        };
        let starts_over = !takes_state && self.manifest.descriptions.iter().any(is_known);
        if starts_over
            || stage
                .feeds()
                .any(|(_, feed)| self.rereading.contains(&feed.from))
        {
            self.rereading.insert(stage.index);
        }
        Ok(())
    }

    /// Why a stage has no predecessor. Notes that for the operator that it replaces.
    fn cause(&mut self, stage: &Stage<'_>, new: &v1::OperatorDescription) -> String {
        let sink_key = stage
            .is_materializer()
            .then(|| replacement::changed_sink_key(self, stage))
            .flatten();
        let is_unpaired =
            !self.predecessors.contains_key(&stage.index) && !matches!(stage.kind, Kind::Sink(_));
        if is_unpaired && let Some((uid, difference)) = replacement::replaced(self, stage, new) {
            let cause = sink_key.unwrap_or(difference);
            let replacement = Replacement {
                operator: new.operator_name.clone(),
                cause: cause.clone(),
                downstream: self.flow.reached(stage.index).collect(),
            };
            self.matching
                .replacements
                .insert(uid.to_owned(), replacement);
            return cause;
        }
        let emptied = stage.feeds().find(|(_, feed)| {
            self.continuing.contains(&feed.from) && !self.predecessors.contains_key(&feed.from)
        });
        sink_key.unwrap_or_else(|| match emptied {
            Some((_, feed)) => format!(
                "its input '{}' is new or has changed",
                self.flow.operator(feed.from).name
            ),
            None => "it is new".to_owned(),
        })
    }

    /// A stage that starts empty misses the earlier rows of the stages that continue.
    fn without_state(&self, stage: &Stage<'_>, cause: &str) -> Findings {
        let mut findings = Findings::default();
        let (name, has_lost_state) = (
            &stage.operator.name,
            self.predecessors.contains_key(&stage.index),
        );
        let feeds = || {
            stage
                .feeds()
                .map(|(_, feed)| feed)
                .filter(|feed| self.continuing.contains(&feed.from))
        };
        match &stage.kind {
            Kind::Source(_) if has_lost_state => {
                findings
                    .limitations
                    .push(format!("'{name}' reads from its start position again"));
            }
            Kind::Sink(sink) if sink.connector == "collect" => {}
            _ if feeds().next().is_none() => {}
            Kind::Sink(sink) => {
                findings
                    .limitations
                    .push(format!("table '{}' receives only new changes", sink.table));
            }
            _ => {
                // A materializer ignores the retractions of older rows, which a new sink does not have.
                let known_sinks = self
                    .manifest
                    .descriptions
                    .iter()
                    .map(|old| &old.operator_name);
                let known_sinks: BTreeSet<&String> = known_sinks.collect();
                let reaches_old_sink = || {
                    let mut operators = self.flow.downstream(stage.index);
                    operators.any(|operator| {
                        matches!(operator.kind, Some(Kind::Sink(_)))
                            && known_sinks.contains(&operator.name)
                    })
                };
                let is_updating = feeds().any(|feed| feed.is_updating);
                let loss = if is_updating && reaches_old_sink() {
                    let tables = Vec::from_iter(self.flow.sinks(stage.index)).join("', '");
                    format!(
                        ", so later deletions of old rows are lost and those rows stay in '{tables}'"
                    )
                } else {
                    String::new()
                };
                findings.limitations.push(format!(
                    "'{name}' starts empty and covers only new rows{loss}"
                ));
                let is_harmless = stage.is_materializer() && !reaches_old_sink();
                if !has_lost_state && !is_harmless && is_updating {
                    findings.objections.push(Objection {
                        operator: name.clone(),
                        reason: format!("{cause}, so it would start empty and get updates and deletions of rows that the job has read before"),
                        change: None,
                    });
                }
            }
        }
        findings
    }
}
