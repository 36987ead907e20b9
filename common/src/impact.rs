//! What a change of a setting, a table option or a field of a job graph means for a job that continues from state.
//!
//! Each of them declares its [`Impact`]. An edit is exact only if a [`Rule`] proves that every difference is harmless.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Impact {
    /// Says which data is read or written.
    Identity(Rule),
    /// Affects the rows that the job computes.
    Results(Rule),
    /// Affects only how, or how fast, the same rows are produced.
    Operational,
}

/// What is known about a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// Nothing. It applies from now on to append-only rows. With updates it is refused, because retractions may not match.
    Unproved,
    /// It is compared in another form: as part of a column's definition, a table's location, or the plan.
    Compared,
    /// Weir chooses it, and each of its choices gives the query's result.
    Internal,
    /// It applies from now on, and earlier rows are still retracted correctly.
    FromNowOn,
    /// How a sink encodes its values. Like [`Self::FromNowOn`] if a primary key finds its rows, and otherwise unproved.
    Encoding,
    /// A source that is restored ignores it.
    StartPosition,
    /// It lets a job continue after an error. Enabling the first one is harmless, because such an error would have failed the job.
    Tolerance,
    /// It lets a sink continue without output that it has written. No change is harmless, because that output may be lost already.
    LostOutput,
    /// A time to live. No change is harmless: state has expired that would have stayed, or will expire.
    Retention,
    /// It decides which rows are late, so it is harmless unless an operator waits for the watermark.
    Watermark,
    /// Only user-defined functions and connector jars see it. It applies to their results from now on.
    UserCode,
}

impl Impact {
    /// Of everything that has no declaration.
    pub const UNKNOWN: Self = Self::Results(Rule::Unproved);
    /// Part of the name of a topic, stream, table or directory.
    pub const NAME: Self = Self::Identity(Rule::Compared);
    /// A server or an account, which can change while the data stays the same.
    pub const ADDRESS: Self = Self::Identity(Rule::FromNowOn);

    /// `None` if it is operational.
    pub const fn rule(self) -> Option<Rule> {
        match self {
            Self::Identity(rule) | Self::Results(rule) => Some(rule),
            Self::Operational => None,
        }
    }
}
