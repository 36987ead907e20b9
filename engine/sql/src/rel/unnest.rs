//! UNNEST as a relation.

use datafusion_expr::Expr;

use super::RelRef;

/// Input's columns, those of an element of the collection, then its number.
#[derive(Debug, Clone)]
pub(crate) struct Unnest {
    pub input: RelRef,
    pub collection: usize,
    /// A row without elements stays.
    pub outer: bool,
    /// With `outer`, over the relation's columns: the elements that count.
    pub condition: Option<Expr>,
    pub with_ordinality: bool,
}

impl Unnest {
    /// An inner join with the elements, without a condition or their numbers.
    pub fn plain(input: RelRef, collection: usize) -> Self {
        Self {
            input,
            collection,
            outer: false,
            condition: None,
            with_ordinality: false,
        }
    }
}
