//! The ways in which an operation can leave a sink with missing or repeated rows.

/// Its text is a clause. `table` is the SQL name of a sink, and `input` is such as "topic 'orders'".
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Hazard {
    /// A source returns without its positions, and its rows would count twice.
    #[error(
        "table '{table}' receives the rows of {input} again, which version {version} has already read"
    )]
    Repeated {
        table: String,
        input: String,
        version: u64,
    },
    /// The same, but the new rows replace the earlier ones, dropping the source's state was accepted, or only
    /// the running job's checkpoint can tell.
    #[error(
        "{input} may be read again from its start position, although table '{table}' has received its rows"
    )]
    ReadAgain { table: String, input: String },
    /// A source returns at the positions of an earlier snapshot.
    #[error(
        "table '{table}' receives the rows of {input} again that were read after a restored snapshot"
    )]
    ReadFurther { table: String, input: String },
    /// A source continues at its last positions, and a result lacks the rows before them.
    #[error(
        "table '{table}' receives only the rows of {input} that version {version} has not read"
    )]
    Skipped {
        table: String,
        input: String,
        version: u64,
    },
    /// A backfill adds a removed input to an append-only table again.
    #[error(
        "table '{table}' misses the rows that {input} has received since version {version} read it, which an update without a backfill avoids"
    )]
    Gap {
        table: String,
        input: String,
        version: u64,
    },
    /// A backfill cannot tell the dead letters of a returning input from new ones.
    #[error("table '{table}' receives the dead letters of {input} again")]
    RepeatedLetters { table: String, input: String },
    /// A backfill adds another input to an append-only table.
    #[error("table '{table}' receives nothing for the rows that {input} has before the switch")]
    BeginsAtSwitch { table: String, input: String },
    #[error(
        "a version that is no longer recorded may have written the rows of {input} to table '{table}'"
    )]
    UnknownPast { table: String, input: String },
    /// The job starts from other state than the application's latest.
    #[error("the sinks keep any rows that were written after the snapshot")]
    LaterRows,
    #[error("the windows that a drain has emitted can be emitted again, with other rows")]
    Drained,
    #[error(
        "table '{table}' keeps the rows that an earlier version has written, unless you empty it first"
    )]
    EarlierRows { table: String },
    #[error(
        "table '{table}' loses the output of the last checkpoint, whose commit is not confirmed"
    )]
    Uncommitted { table: String },
}

impl Hazard {
    /// Whether the user must accept it with a flag. A verdict names the others.
    pub fn needs_consent(&self) -> bool {
        match self {
            Self::Repeated { .. }
            | Self::Gap { .. }
            | Self::RepeatedLetters { .. }
            | Self::EarlierRows { .. }
            | Self::Uncommitted { .. } => true,
            Self::ReadAgain { .. }
            | Self::ReadFurther { .. }
            | Self::Skipped { .. }
            | Self::Drained
            | Self::BeginsAtSwitch { .. }
            | Self::UnknownPast { .. }
            | Self::LaterRows => false,
        }
    }
}
