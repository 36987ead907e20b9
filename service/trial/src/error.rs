//! Why a case cannot be run to its end.

use std::path::{Path, PathBuf};

use weir_common::yaml::{Mistake, Node};
use weir_session::values::ValueError;

pub(crate) type Result<T, E = TrialError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    #[error("{}: line {line}: {message}", .file.display())]
    Invalid {
        file: PathBuf,
        line: usize,
        message: String,
    },
    #[error("cannot read {}: {cause}", .file.display())]
    Unreadable {
        file: PathBuf,
        cause: std::io::Error,
    },
    #[error("{as_rows} (the table's format '{format}' cannot read the file either: {by_format})")]
    NeitherForm {
        as_rows: Box<TrialError>,
        format: String,
        by_format: String,
    },
    #[error("the script uses different tables that are named '{0}'; rename one of them")]
    Ambiguous(String),
    #[error(
        "cannot record table '{table}', because its connector '{connector}' is in a jar; write the rows yourself"
    )]
    NotRecordable { table: String, connector: String },
    #[error(transparent)]
    Job(#[from] weir_dataflow::Error),
    #[error(transparent)]
    Value(#[from] ValueError),
}

impl TrialError {
    /// `line` has the row or the step on which the job failed.
    pub(crate) fn of_job(error: &weir_dataflow::Error, file: &Path, line: usize) -> Self {
        Mistake::new(line, format!("the job failed: {error}")).in_file(file)
    }
}

pub(crate) trait InFile {
    fn in_file(self, file: &Path) -> TrialError;
}

impl InFile for Mistake {
    fn in_file(self, file: &Path) -> TrialError {
        TrialError::Invalid {
            file: file.to_owned(),
            line: self.line,
            message: self.message,
        }
    }
}

/// `what` is a noun such as "column".
pub(crate) fn unknown<'a>(
    line: usize,
    what: &str,
    name: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Mistake {
    let advice = advice(name, known);
    Mistake::new(line, format!("unknown {what} '{name}'; {advice}"))
}

/// Fails unless `node` is a mapping with only `known` keys. `what` is the noun for a key.
pub(crate) fn check_keys(node: &Node, what: &str, known: &[&str]) -> Result<(), Mistake> {
    let mut entries = node.entries()?.iter();
    match entries.find(|entry| !known.contains(&entry.key.as_str())) {
        Some(entry) => Err(unknown(entry.line, what, &entry.key, known.iter().copied())),
        None => Ok(()),
    }
}

/// What to write instead of `name`.
pub(crate) fn advice<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known: Vec<&str> = known.into_iter().collect();
    match weir_sql::nearest(name, known.iter().copied()) {
        Some(nearest) => format!("did you mean '{nearest}'?"),
        None if known.is_empty() => "there is none".to_owned(),
        None => format!("expected one of {}", known.join(", ")),
    }
}
