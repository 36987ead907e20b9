//! Decides which operator of a job takes the state of each operator in a snapshot, and what that means for the results.
//!
//! It follows the job from its sources. An operator continues an old one that had the same subject and the same predecessors,
//! and a column continues the one with the same shape.

mod arguments;
mod columns;
mod differences;
mod doubts;
mod feeds;
mod jars;
mod late_rows;
mod pairing;
mod previous;
mod rename;
mod replacement;
mod sink;
mod source;
mod state;
mod unplanned;

use std::collections::{BTreeMap, BTreeSet};

use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_layout::compare::{Refusal, check_operator};
use weir_layout::describe::find;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::change::Change;
use crate::definition::Doubt;
use crate::flow::Flow;
use crate::functions::{self, follow_renames, held, retracting};
use crate::meaning::keeps_no_rows;
use crate::parameters::JobParameters;
use crate::stage::{Feed, Stage};
use crate::stored::masked;
use crate::upgrade::{comparable_graph, may_lack_null_rows};
use pairing::Pair;
use previous::{Old, Previous};

/// The operator of the job that corresponds to one of the snapshot.
#[derive(Debug, Clone, Default)]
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
    /// What changes, if entries are rewritten.
    pub migration: Option<String>,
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
    /// The UIDs in the snapshot of the operators after the replaced one.
    pub followers: Vec<String>,
}

/// An edit that loses no state, but would leave wrong results.
#[derive(Debug, Clone)]
pub(crate) struct Objection {
    pub operator: String,
    pub reason: String,
    /// The permission that lifts it, if there is one.
    pub change: Option<Change>,
}

/// What is compared.
#[derive(Clone, Copy)]
pub(crate) enum Scope {
    All,
    /// Not the settings, table options and other parameters.
    Query,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Matching {
    /// By the UID in the snapshot.
    successors: BTreeMap<String, Successor>,
    /// For an operator without a successor: the one in its place, and how that differs.
    replacements: BTreeMap<String, Replacement>,
    /// Operators of the snapshot whose state is no longer needed, because their sink is now fed by its own key, or they only checked another join.
    pub obsolete: BTreeSet<String>,
    /// By the operator's position in the flow.
    pub objections: BTreeMap<usize, Vec<Objection>>,
    /// One clause for each result that covers only new rows.
    pub limitations: Vec<String>,
    /// See [`crate::Edit::changes_keys`].
    pub changes_keys: BTreeSet<String>,
    /// Whether the snapshot has a graph to compare with.
    pub has_graph: bool,
    /// A release before 0.4.0 has planned the job that wrote it.
    pub is_before_0_4: bool,
    /// The snapshot has a graph that a release before 0.5.0 planned.
    pub is_before_0_5: bool,
    /// See `Unnest.retracts_null_rows`.
    pub may_lack_null_rows: bool,
    /// `Operator.added_accumulators` by the UID in the job.
    pub added_accumulators: BTreeMap<String, BTreeMap<String, u32>>,
}

/// What comparing one stage with its predecessor has found.
#[derive(Default)]
struct Findings {
    changes: Vec<Change>,
    incompatible: Option<Refusal>,
    renamed: Option<v1::OperatorDescription>,
    /// The reason and the permission of each [`Objection`].
    objections: Vec<(String, Option<Change>)>,
    limitations: Vec<String>,
    /// Limitations that leave values out, but no key in a sink that the job would not write.
    gaps: Vec<String>,
    migration: Option<String>,
    added_accumulators: BTreeMap<String, u32>,
    /// Why other rows may be late from here on.
    late_rows: BTreeSet<String>,
}

impl Findings {
    fn object(&mut self, reason: impl Into<String>) {
        self.objections.push((reason.into(), None));
    }

    /// A permission lifts the objection.
    fn object_to(&mut self, doubt: Doubt, consequence: &str) {
        let reason = format!("{}, {consequence}", doubt.reason);
        self.objections.push((reason, Some(Change::Values(doubt))));
    }
}

/// A comparison in progress.
struct Context<'a> {
    graph: &'a v1::JobGraph,
    /// Of the masked graph.
    flow: &'a Flow<'a>,
    previous: &'a Previous<'a>,
    /// Of the old and the new job, if they are compared.
    parameters: Option<[JobParameters; 2]>,
    connectors: ConnectorRegistry,
    wanted: &'a [v1::OperatorDescription],
    manifest: &'a v1::Manifest,
    /// The UID in the snapshot, by the stage's index.
    predecessors: BTreeMap<usize, &'a str>,
    /// The UIDs in the snapshot that stages of the current level continue.
    paired: BTreeSet<&'a str>,
    /// Stages that take state.
    restored: BTreeSet<usize>,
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
        connectors: ConnectorRegistry,
    ) -> Result<Self> {
        Self::of(graph, wanted, manifest, connectors, Scope::All)
    }

    pub fn of(
        graph: &v1::JobGraph,
        wanted: &[v1::OperatorDescription],
        manifest: &v1::Manifest,
        connectors: ConnectorRegistry,
        scope: Scope,
    ) -> Result<Self> {
        let new = masked(graph, connectors);
        let old = comparable_graph(graph, manifest)?;
        let (has_graph, may_lack_null_rows) = (old.is_some(), may_lack_null_rows(old.as_ref()));
        let mut old = old.unwrap_or_default();
        follow_renames(&mut old, &new);
        let (flow, previous) = (Flow::new(&new), Previous::new(&old, manifest)?);
        let parameters = [
            JobParameters::new(&old, &previous.flow, connectors)?,
            JobParameters::new(&new, &flow, connectors)?,
        ];
        let mut context = Context {
            graph,
            flow: &flow,
            previous: &previous,
            parameters: matches!(scope, Scope::All).then_some(parameters),
            connectors,
            wanted,
            manifest,
            predecessors: BTreeMap::new(),
            paired: BTreeSet::new(),
            restored: BTreeSet::new(),
            continuing: BTreeSet::new(),
            rereading: BTreeSet::new(),
            late_rows: BTreeMap::new(),
            matching: Self {
                has_graph,
                is_before_0_4: previous.is_before_0_4,
                is_before_0_5: has_graph && weir_upgrade::is_before_0_5(&old),
                may_lack_null_rows,
                ..Self::default()
            },
        };
        flow.walk(|stages| {
            let mut pairs = pairing::pairs(&context, stages)?;
            context.paired = pairs.values().map(|pair| pair.old.uid()).collect();
            for stage in stages {
                context.settle(stage, pairs.remove(&stage.index))?;
            }
            Ok(())
        })?;
        let checks = context.unmatched();
        let checks = checks.filter(|old| previous.flow.is_join_check(old.stage.index));
        let checks = Vec::from_iter(checks.map(|old| old.uid().to_owned()));
        context.matching.obsolete.extend(checks);
        jars::follow_tables(&mut context);
        unplanned::keep_undescribed(&mut context);
        Ok(context.matching)
    }

    /// Whether any entries are rewritten.
    pub fn migrates(&self) -> bool {
        let mut takers = self.successors.values().filter(|it| it.takes_state());
        takers.any(|taker| taker.migration.is_some())
    }

    /// Whether the operator only follows one that is replaced.
    pub fn follows_replaced(&self, old_uid: &str) -> bool {
        let mut followers = self.replacements.values().flat_map(|it| &it.followers);
        followers.any(|follower| follower == old_uid)
    }

    /// Dropping state does not help after such a change: the old rows are also in the sink, and
    /// their retractions still arrive.
    pub fn refuse_changed_functions(&self, manifest: &v1::Manifest) -> Result<(), Refusal> {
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
}

impl<'a> Context<'a> {
    /// The stages of the earlier job that have no successor yet.
    fn unmatched(&self) -> impl Iterator<Item = &'a Old<'a>> {
        let all = self.previous.stages.iter();
        all.filter(|old| !self.matching.successors.contains_key(old.uid()))
    }

    /// Whether a feed comes from the successor of the stage that an old one came from.
    fn has_same_start(&self, feed: &Feed, old: &Feed) -> bool {
        let uid = self.previous.flow.operator(old.from).uid.as_str();
        self.predecessors.get(&feed.from) == Some(&uid)
    }

    fn retracts_earlier_rows(&self, feed: &Feed) -> bool {
        feed.is_updating && self.restored.contains(&feed.from)
    }

    /// Whether the stage is a sink without a key that gets deletions of rows from before the snapshot.
    fn deletes_whole_rows(&self, stage: &Stage<'_>) -> bool {
        matches!(&stage.kind, Kind::Sink(sink) if sink.primary_key.is_empty())
            && (stage.feeds()).any(|(_, feed)| self.retracts_earlier_rows(feed))
    }

    /// Where a sink writes, in the form of `OperatorDescription.origins`.
    fn targets(&self, sink: &v1::Sink) -> Vec<String> {
        let location = self.connectors.location(&sink.connector, &sink.options);
        location.names
    }

    fn description(&self, stage: &Stage<'_>) -> Result<&'a v1::OperatorDescription> {
        let missing = || {
            weir_dataflow::Error::Internal(format!("'{}' has no description", stage.operator.name))
        };
        find(self.wanted, &stage.operator.uid).ok_or_else(missing)
    }

    /// The UID of the operator that a stage continues, and what has changed.
    fn compare(
        &mut self,
        stage: &mut Stage<'_>,
        pair: Option<Pair<'a>>,
    ) -> Result<Option<(&'a str, Findings)>> {
        let new = self.description(stage)?;
        let Some(Pair { old, state }) = pair else {
            return Ok(if self.matching.has_graph {
                None
            } else {
                unplanned::compare(self, stage, new)
            });
        };
        let mut findings = match (&stage.kind, &state) {
            (_, Some(pair)) => state::compare(self, stage, old, pair, new)?,
            (Kind::Source(_), _) => source::compare(self, stage, old, new)?,
            _ => sink::compare(self, stage, old)?,
        };
        if state.is_none() {
            findings.incompatible = check_operator(old.description, new).err();
        }
        let (was, is) = (held(&old.stage), held(stage));
        findings.limitations.extend(
            functions::changed(&was, &is).map(|name| {
                format!("the new code of function '{name}' applies only to new changes")
            }),
        );
        Ok(Some((old.uid(), findings)))
    }

    /// The changes of origins and functions, which snapshots without a graph show too.
    fn described_changes(
        &self,
        stage: &Stage<'_>,
        old: Option<&Old<'_>>,
        old_uid: &str,
    ) -> Vec<Change> {
        let stored = find(&self.manifest.descriptions, old_uid);
        let (Some(stored), Ok(new)) = (stored, self.description(stage)) else {
            return Vec::new();
        };
        let was = old.map(|old| retracting(&old.stage, &self.previous.flow));
        let is = retracting(stage, self.flow);
        let changed = functions::changed(was.as_ref().unwrap_or(&stored.python_functions), &is);
        let origins = Change::of_origins(&stored.origins, &new.origins).into_iter();
        origins
            .chain(changed.cloned().map(Change::Function))
            .collect()
    }

    /// Records what becomes of a stage, and tells later stages what its columns hold.
    fn settle(&mut self, stage: &mut Stage<'_>, pair: Option<Pair<'a>>) -> Result<()> {
        let (new, old) = (self.description(stage)?, pair.as_ref().map(|pair| pair.old));
        let mut kept = None;
        if let Some((uid, mut findings)) = self.compare(stage, pair)? {
            let mut changes = std::mem::take(&mut findings.changes);
            changes.extend(self.described_changes(stage, old, uid));
            if !changes.is_empty() {
                self.may_change_keys(stage);
            }
            let (allowed, refused) =
                (changes.into_iter()).partition(|change| change.is_allowed(self.graph));
            let successor = Successor {
                uid: stage.operator.uid.clone(),
                allowed,
                refused,
                incompatible: findings.incompatible.take(),
                renamed: findings.renamed.take(),
                migration: findings.migration.take(),
            };
            if !self.matching.has_graph {
                findings.limitations.push(unplanned::NOT_JUDGED.to_owned());
            }
            kept = successor.takes_state().then_some(findings);
            self.predecessors.insert(stage.index, uid);
            self.matching.successors.insert(uid.to_owned(), successor);
        }
        let takes_state = kept.is_some();
        let mut findings = kept.unwrap_or_else(|| {
            let cause = self.cause(stage, new);
            self.without_state(stage, &cause)
        });
        late_rows::follow(self, stage, old.filter(|_| takes_state), &mut findings);
        self.record(stage, findings, takes_state);
        let mut origins = (self.manifest.descriptions.iter()).flat_map(|old| &old.origins);
        if takes_state {
            self.restored.insert(stage.index);
            self.continuing.extend(self.flow.reached(stage.index));
        } else if origins.any(|origin| new.origins.contains(origin)) {
            self.rereading.extend(self.flow.reached(stage.index));
        }
        Ok(())
    }

    fn may_change_keys(&mut self, stage: &Stage<'_>) {
        let sinks = self.flow.sinks(stage.index).into_iter();
        self.matching.changes_keys.extend(sinks.map(str::to_owned));
    }

    fn record(&mut self, stage: &Stage<'_>, findings: Findings, takes_state: bool) {
        if !findings.limitations.is_empty() {
            self.may_change_keys(stage);
        }
        let objections = self.matching.objections.entry(stage.index).or_default();
        for (reason, change) in findings.objections {
            if !change.as_ref().is_some_and(|it| it.is_allowed(self.graph)) {
                objections.push(Objection {
                    operator: stage.operator.name.clone(),
                    reason,
                    change,
                });
            }
        }
        // A verdict names only the first few, and lost state matters most.
        let limitations = &mut self.matching.limitations;
        let comes_first = !takes_state && stage.is_materializer();
        let at = if comes_first { 0 } else { limitations.len() };
        limitations.splice(at..at, [findings.limitations, findings.gaps].concat());
        self.matching
            .added_accumulators
            .insert(stage.operator.uid.clone(), findings.added_accumulators);
    }

    /// Why a stage has no predecessor. Notes that for the operator that it replaces.
    fn cause(&mut self, stage: &Stage<'_>, new: &v1::OperatorDescription) -> String {
        let sink_key = stage
            .is_materializer()
            .then(|| replacement::changed_sink_key(self, stage))
            .flatten();
        let is_unpaired =
            !self.predecessors.contains_key(&stage.index) && !matches!(stage.kind, Kind::Sink(_));
        if is_unpaired && let Some((old, difference)) = replacement::replaced(self, stage, new) {
            let followers = self.previous.flow.downstream(old.stage.index);
            let cause = sink_key.unwrap_or(difference);
            let replacement = Replacement {
                operator: new.operator_name.clone(),
                cause: cause.clone(),
                downstream: self.flow.reached(stage.index).collect(),
                followers: followers.map(|operator| operator.uid.clone()).collect(),
            };
            self.matching
                .replacements
                .insert(old.uid().to_owned(), replacement);
            return cause;
        }
        sink_key.unwrap_or_else(|| "it or its input is new".to_owned())
    }

    /// A stage that starts empty misses the earlier rows of the stages that continue.
    fn without_state(&self, stage: &Stage<'_>, cause: &str) -> Findings {
        let (mut findings, name) = (Findings::default(), &stage.operator.name);
        let has_lost_state = self.predecessors.contains_key(&stage.index);
        let feeds = stage.feeds().map(|(_, feed)| feed);
        let feeds = Vec::from_iter(feeds.filter(|feed| self.continuing.contains(&feed.from)));
        let reaches_old_sink = self.flow.downstream(stage.index).any(|operator| {
            let mut known = self.manifest.descriptions.iter();
            known.any(|old| old.kind == "sink" && old.operator_name == operator.name)
        });
        match &stage.kind {
            Kind::Source(_) if has_lost_state => {
                let clause = format!("'{name}' reads from its start position again");
                findings.limitations.push(clause);
            }
            Kind::Sink(sink) if sink.connector == "collect" => {}
            _ if feeds.is_empty() || self.flow.is_join_check(stage.index) => {}
            Kind::Sink(sink) => {
                let clause = format!("table '{}' receives only new changes", sink.table);
                findings.gaps.push(clause);
                if self.deletes_whole_rows(stage) && !keeps_no_rows(sink) {
                    findings.object(sink::UNWRITTEN);
                }
            }
            _ => {
                let mut clause = format!("'{name}' starts empty and covers only new rows");
                let is_updating = feeds.iter().any(|feed| feed.is_updating);
                if is_updating && reaches_old_sink {
                    let tables = Vec::from_iter(self.flow.sinks(stage.index)).join("', '");
                    clause += &format!(
                        ", so later deletions of old rows are lost and those rows stay in '{tables}'"
                    );
                }
                // The ledger decides whether a part of the input can give a new sink other keys.
                if has_lost_state || reaches_old_sink {
                    findings.limitations.push(clause);
                } else {
                    findings.gaps.push(clause);
                }
                // A materializer ignores the retractions of older rows, which a new sink does not have.
                let is_harmless = stage.is_materializer() && !reaches_old_sink;
                let mut table = stage.inputs.iter().skip(1).flat_map(|input| &input.feeds);
                if stage.kind.loads_table()
                    && table.any(|feed| self.continuing.contains(&feed.from))
                {
                    findings.object(format!(
                        "{cause}, so its table would lack the rows that the job has read before"
                    ));
                } else if is_updating && !has_lost_state && !is_harmless {
                    findings.object(format!("{cause}, so it would start empty and get updates and deletions of rows that the job has read before"));
                }
            }
        }
        findings
    }
}
