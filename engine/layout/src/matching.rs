//! Decides which operator of a job takes the state of each operator in a snapshot.

mod arguments;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use weir_common::problem::{Action, Remedy};
use weir_proto::v1;

use crate::compare::{Refusal, check_operator};
use crate::functions::differs;

const ALLOW_FILTERS: &str = "execution.state-recovery.allow-changed-filters";
const ALLOW_SOURCES: &str = "execution.state-recovery.allow-changed-sources";
const ALLOW_EXPRESSIONS: &str = "execution.state-recovery.allow-changed-expressions";
const ALLOW_FUNCTIONS: &str = "execution.state-recovery.allow-changed-functions";

/// The remedies that keep the state across each kind of [`Change`].
pub(crate) fn allowances() -> impl Iterator<Item = Remedy> {
    let settings = [
        ALLOW_FILTERS,
        ALLOW_SOURCES,
        ALLOW_EXPRESSIONS,
        ALLOW_FUNCTIONS,
    ];
    settings.into_iter().map(allowance)
}

fn allowance(setting: &str) -> Remedy {
    Remedy {
        subject: setting.to_owned(),
        ..Action::AllowChange.worded(format!("set '{setting}' = 'true'"))
    }
}

/// An edit after which the state still has the right schema, but may mean something else.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    Filter,
    Source {
        was: String,
        is: String,
    },
    Expression {
        column: String,
        was: String,
        is: String,
    },
    Argument {
        was: String,
        is: String,
    },
    /// The code of this Python function, whose input is updating.
    Function(String),
}

impl Change {
    /// The job setting that keeps the state across this change.
    pub fn setting(&self) -> &'static str {
        match self {
            Self::Filter => ALLOW_FILTERS,
            Self::Source { .. } => ALLOW_SOURCES,
            Self::Expression { .. } | Self::Argument { .. } => ALLOW_EXPRESSIONS,
            Self::Function(_) => ALLOW_FUNCTIONS,
        }
    }

    /// When and how to keep the state.
    pub fn way_to_keep(&self) -> String {
        let purpose = match self {
            Self::Filter => "to keep the state and apply the new filter to later rows",
            Self::Source { .. } => "if the same data has only moved, to keep the read positions",
            Self::Expression { .. } | Self::Argument { .. } => {
                "if the stored values are still valid, to keep them"
            }
            Self::Function(_) => "if it returns the same results as before, to keep the state",
        };
        format!("{purpose}, {}", allowance(self.setting()))
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Filter => f.write_str("a filter before it changed"),
            Self::Source { was, is } => write!(f, "it read {was} and now reads {is}"),
            Self::Expression { column, was, is } => {
                write!(f, "column {column} was {was} and is now {is}")
            }
            Self::Argument { was, is } => write!(f, "accumulator '{was}' is now '{is}'"),
            Self::Function(name) => write!(
                f,
                "the code of Python function '{name}' changed, and its input is updating, so its \
                 retractions may not match the rows that it emitted before"
            ),
        }
    }
}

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
    /// The description in the snapshot with the new names of its accumulators, if any were edited.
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

/// Successors by the UID in the snapshot.
#[derive(Debug, Clone)]
pub(crate) struct Matching(BTreeMap<String, Successor>);

impl Matching {
    /// Matches by UID, then by lineage, then by lineage without filters.
    pub fn new(
        graph: &v1::JobGraph,
        wanted: &[v1::OperatorDescription],
        manifest: &v1::Manifest,
    ) -> Self {
        let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
        let in_graph: BTreeSet<&str> = operators.map(|operator| operator.uid.as_str()).collect();
        let described = manifest.descriptions.iter().map(|it| &it.operator_uid);
        let in_snapshot = manifest.operators.iter().map(|it| &it.operator_uid);
        let mut pairs: BTreeMap<&str, &str> = in_snapshot
            .chain(described)
            .filter(|uid| in_graph.contains(uid.as_str()))
            .map(|uid| (uid.as_str(), uid.as_str()))
            .collect();
        pairs.extend(unique_pairs(&pairs, manifest, wanted, has_same_lineage));
        let refiltered = unique_pairs(&pairs, manifest, wanted, differs_only_in_filters);
        pairs.extend(&refiltered);

        let is_allowed = |change: &Change| {
            let value = graph.options.get(change.setting());
            value.is_some_and(|value| value == "true")
        };
        let successor = |(old, new): (&str, &str)| {
            let (mut changes, mut incompatible, mut renamed) = (Vec::new(), None, None);
            if let (Some(old), Some(new)) = (find(&manifest.descriptions, old), find(wanted, new)) {
                changes = changed_meaning(old, new);
                if let Some((description, edits)) = arguments::renamed(old, new) {
                    changes.extend(edits);
                    renamed = Some(description);
                }
                incompatible = check_operator(renamed.as_ref().unwrap_or(old), new).err();
            }
            changes.extend(refiltered.contains_key(old).then_some(Change::Filter));
            let (allowed, refused): (Vec<_>, Vec<_>) = changes.into_iter().partition(is_allowed);
            let successor = Successor {
                uid: new.to_owned(),
                allowed,
                refused,
                incompatible,
                renamed,
            };
            (old.to_owned(), successor)
        };
        Self(pairs.into_iter().map(successor).collect())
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
        match refusals.is_empty() {
            true => Ok(()),
            false => Err(Vec::from_iter(refusals.into_values()).join("\n")),
        }
    }

    /// The corresponding operator, whether or not it takes the state.
    pub fn successor(&self, old_uid: &str) -> Option<&Successor> {
        self.0.get(old_uid)
    }

    /// The UID of the operator that takes the state.
    pub fn taker(&self, old_uid: &str) -> Option<&str> {
        let successor = self.0.get(old_uid).filter(|it| it.takes_state())?;
        Some(&successor.uid)
    }

    /// The UID in the snapshot that an operator of the job corresponds to.
    pub fn predecessor(&self, new_uid: &str) -> Option<(&str, &Successor)> {
        let (old_uid, successor) = self.0.iter().find(|(_, it)| it.uid == new_uid)?;
        Some((old_uid, successor))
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

pub(crate) fn find<'a>(
    descriptions: &'a [v1::OperatorDescription],
    uid: &str,
) -> Option<&'a v1::OperatorDescription> {
    descriptions.iter().find(|it| it.operator_uid == uid)
}

/// Pairs of still unmatched operators, where each is the only candidate for the other.
fn unique_pairs<'a>(
    matched: &BTreeMap<&str, &str>,
    manifest: &'a v1::Manifest,
    wanted: &'a [v1::OperatorDescription],
    corresponds: fn(&v1::OperatorDescription, &v1::OperatorDescription) -> bool,
) -> BTreeMap<&'a str, &'a str> {
    let taken: BTreeSet<&str> = matched.values().copied().collect();
    let olds = manifest.descriptions.iter();
    let olds = olds.filter(|old| !matched.contains_key(old.operator_uid.as_str()));
    let news = wanted.iter();
    let news = news.filter(|new| !taken.contains(new.operator_uid.as_str()));
    let pair = |old: &'a v1::OperatorDescription| {
        let new = only(news.clone().filter(|new| corresponds(old, new)))?;
        only(olds.clone().filter(|other| corresponds(other, new)))?;
        Some((old.operator_uid.as_str(), new.operator_uid.as_str()))
    };
    olds.clone().filter_map(pair).collect()
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

/// A sink keeps what it has prepared, whatever feeds it now.
fn has_same_lineage(old: &v1::OperatorDescription, new: &v1::OperatorDescription) -> bool {
    let is_sink = old.kind == "sink" && new.kind == "sink";
    (old.lineage == new.lineage && !new.lineage.is_empty())
        || (is_sink && old.operator_name == new.operator_name)
}

fn differs_only_in_filters(old: &v1::OperatorDescription, new: &v1::OperatorDescription) -> bool {
    old.unfiltered_lineage == new.unfiltered_lineage && !new.unfiltered_lineage.is_empty()
}

/// Snapshots of earlier releases record neither origins nor definitions, and so show no changes.
fn changed_meaning(old: &v1::OperatorDescription, new: &v1::OperatorDescription) -> Vec<Change> {
    let mut changes = Vec::new();
    // Positions are stored by topic or stream, so a list of them may grow and shrink.
    let overlaps = old.origins.iter().any(|it| new.origins.contains(it));
    if !old.origins.is_empty() && !new.origins.is_empty() && !overlaps {
        changes.push(Change::Source {
            was: old.origins.join(", "),
            is: new.origins.join(", "),
        });
    }
    for (column, was) in &old.definitions {
        if let Some(is) = new.definitions.get(column).filter(|is| *is != was) {
            changes.push(Change::Expression {
                column: column.clone(),
                was: was.clone(),
                is: is.clone(),
            });
        }
    }
    for (name, was) in &old.python_functions {
        if new
            .python_functions
            .get(name)
            .is_some_and(|is| differs(was, is))
        {
            changes.push(Change::Function(name.clone()));
        }
    }
    changes
}
