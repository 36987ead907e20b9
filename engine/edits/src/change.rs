//! Edits that keep the state only with the user's permission.

use std::fmt;

use weir_common::problem::{Action, Remedy};
use weir_common::settings::{
    ALLOW_CHANGED_EXPRESSIONS, ALLOW_CHANGED_FILTERS, ALLOW_CHANGED_FUNCTIONS,
    ALLOW_CHANGED_SOURCES, ALLOWANCES, Setting,
};
use weir_proto::v1;

use crate::definition::{Cause, Doubt};

/// The advice in a refusal that `allow_non_restored_state` would lift.
pub(crate) const WAY_TO_DROP: &str = "to drop this state, pass '--allow-non-restored-state' or set \
                           'execution.state-recovery.ignore-unclaimed-state'";

/// The remedies that keep the state across each kind of [`Change`].
pub(crate) fn allowances() -> impl Iterator<Item = Remedy> {
    ALLOWANCES.into_iter().map(allowance)
}

fn allowance(setting: &Setting<bool>) -> Remedy {
    Remedy {
        subject: setting.to_string(),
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
    Values(Doubt),
    /// A sink without a key has other columns.
    Columns,
    /// The code of this user-defined function, which is an aggregate or has an updating input.
    Function(String),
}

impl Change {
    /// The job setting that keeps the state across this change.
    pub fn setting(&self) -> &'static Setting<bool> {
        match self {
            Self::Filter => &ALLOW_CHANGED_FILTERS,
            Self::Source { .. }
            | Self::Values(Doubt {
                cause: Cause::Location,
                ..
            }) => &ALLOW_CHANGED_SOURCES,
            Self::Expression { .. } | Self::Argument { .. } | Self::Values(_) | Self::Columns => {
                &ALLOW_CHANGED_EXPRESSIONS
            }
            Self::Function(_) => &ALLOW_CHANGED_FUNCTIONS,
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
            Self::Columns => {
                "if its readers match rows by the remaining columns, to keep writing to it"
            }
            Self::Values(Doubt {
                cause: Cause::Location,
                ..
            }) => "if the same data has only moved, to keep the state",
            Self::Values(_) => "if earlier rows have the same values as before, to keep the state",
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
            Self::Expression { column, was, is } if was == is => {
                write!(f, "column {column} is now another {is}")
            }
            Self::Expression { column, was, is } => {
                write!(f, "column {column} was {was} and is now {is}")
            }
            Self::Argument { was, is } => write!(f, "accumulator '{was}' is now '{is}'"),
            Self::Columns => f.write_str("its columns have changed"),
            Self::Values(doubt) => f.write_str(&doubt.reason),
            Self::Function(name) => write!(
                f,
                "the code of function '{name}' changed, and its input is updating or it has \
                 accumulators, so its new results may not fit those that it computed before"
            ),
        }
    }
}

impl Change {
    pub fn is_allowed(&self, graph: &v1::JobGraph) -> bool {
        self.setting().get(&graph.options)
    }

    /// Positions are stored by topic or stream, so a list of them may grow and shrink.
    pub fn of_origins(old: &[String], new: &[String]) -> Option<Self> {
        let overlaps = old.iter().any(|origin| new.contains(origin));
        (!old.is_empty() && !new.is_empty() && !overlaps).then(|| Self::Source {
            was: old.join(", "),
            is: new.join(", "),
        })
    }
}
