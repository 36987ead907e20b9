//! MATCH_RECOGNIZE as a relation.

use datafusion_expr::Expr;
use sqlparser::ast::Ident;
use weir_proto::v1::match_recognize::Skip;
use weir_proto::v1::match_value::Pick;

use super::{Column, RelRef, SortKey};

/// The matches of a pattern in the rows of each partition, in the order of time: the partition's columns, then the measures.
#[derive(Debug, Clone)]
pub(crate) struct MatchRecognize {
    pub input: RelRef,
    pub partition: Vec<usize>,
    /// The time attribute.
    pub time: usize,
    pub processing_time: bool,
    /// Behind the time.
    pub order: Vec<SortKey>,
    pub variables: Vec<PatternVariable>,
    /// What conditions and measures read.
    pub values: Vec<MatchValue>,
    /// The columns that conditions and measures are expressions over: one a value.
    pub value_columns: Vec<Column>,
    pub measures: Vec<Expr>,
    /// With the place of the variable that is skipped to.
    pub skip: (Skip, usize),
    /// 0: a match may be as long as it likes.
    pub within_ms: i64,
}

/// A variable of a pattern with its quantifier.
#[derive(Debug, Clone)]
pub(crate) struct PatternVariable {
    pub name: String,
    pub min: u32,
    /// `None`: any number.
    pub max: Option<u32>,
    pub greedy: bool,
    /// Over the values; `None`: every row.
    pub condition: Option<Expr>,
}

impl PatternVariable {
    /// Without a quantifier.
    pub fn once(name: &Ident) -> Self {
        Self {
            name: name.value.clone(),
            min: 1,
            max: Some(1),
            greedy: false,
            condition: None,
        }
    }
}

/// A column, or an aggregate of one, over the rows of a variable, or of all.
#[derive(Debug, Clone)]
pub(crate) struct MatchValue {
    pub variable: Option<usize>,
    pub pick: Pick,
    /// FIRST, LAST: how many rows from there.
    pub offset: u32,
    pub function: &'static str,
    pub column: Option<usize>,
}

impl MatchValue {
    /// Starts the name of a column that is computed for a value.
    pub const ARGUMENT: &str = "$argument";
}
