//! Calls of Python functions, and of Java functions, which differ only in how they get their signatures.

pub(super) mod aggregate;
pub(super) mod analyze;
pub(super) mod names;
pub(super) mod table;

use datafusion_expr::Expr;
use weir_dataflow::types::LogicalField;
use weir_expr::coerce::case;

use crate::rel::python::is_called;

/// An aggregate's argument that calls Python only for the rows that pass the aggregate's FILTER.
pub(super) fn guarded(
    argument: &Expr,
    field: &LogicalField,
    filter: Option<&Expr>,
) -> (Expr, LogicalField) {
    // A non-deterministic filter could give the guard and the aggregate different answers.
    match filter.filter(|filter| is_called(argument) && !filter.is_volatile()) {
        Some(filter) => {
            let field = LogicalField::nullable(field.logical_type.clone());
            (case(vec![(filter.clone(), argument.clone())], None), field)
        }
        None => (argument.clone(), field.clone()),
    }
}
