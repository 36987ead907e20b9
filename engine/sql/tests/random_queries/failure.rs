//! Why a random case fails.

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Sql(#[from] weir_sql::SqlError),
    #[error("the script gives no job: {0:?}")]
    NoJob(Option<Box<weir_sql::StatementResult>>),
    #[error(transparent)]
    Job(#[from] weir_dataflow::Error),
    #[error("the accepted edit does not start: {0}")]
    Start(weir_dataflow::Error),
    #[error("it panics")]
    Panic,
    #[error("the edit should be exact")]
    InexactVerdict,
    /// One line for each row that differs from the model.
    #[error("{0}")]
    Rows(String),
    #[error("{case}\n{cause}")]
    InCase { case: String, cause: Box<Self> },
}

impl Failure {
    /// Adds the script or the input that causes it.
    pub fn in_case(self, case: impl Into<String>) -> Self {
        Self::InCase {
            case: case.into(),
            cause: Box::new(self),
        }
    }
}
