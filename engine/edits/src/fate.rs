//! What a restore does with one operator's state.

/// What becomes of an operator's state when a job starts from a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fate {
    /// Of the job's operator; of a state that is dropped, that in the snapshot.
    pub operator_uid: String,
    /// For people.
    pub operator_name: String,
    /// What becomes of it.
    pub verdict: Verdict,
    /// Why.
    pub reason: String,
}

/// See [`Fate`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It is taken as it is.
    Keep,
    /// It is taken, and its entries are rewritten.
    Migrate,
    /// No operator of the job takes it.
    Drop,
    /// The operator begins without state.
    Rebuild,
}
