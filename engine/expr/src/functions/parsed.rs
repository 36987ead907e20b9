//! Arguments that say how a function works, such as a pattern, a time zone or a character set.
//!
//! A kernel parses a constant before it looks at any row, and the value of a column for each row.
//! The planner finds invalid constants by running the kernel without rows ([`check_constants`]).

use arrow::array::new_empty_array;
use datafusion_common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion_common::{DFSchema, Result};
use datafusion_expr::expr::ScalarFunction;
use datafusion_expr::{ColumnarValue, Expr};
use weir_common::limits::BATCH_BYTES;

use super::call::Text;
use super::function::Function;
use crate::coerce::field_of;
use crate::size::with_allowance;

/// Such an argument. Its function declares it with [`Function::parsing`].
pub(super) enum Parsed<'a, T> {
    /// `None` for NULL.
    Constant(Option<T>),
    Column(Box<dyn Fn(usize) -> Option<Result<T>> + 'a>),
}

impl<'a, T> Parsed<'a, T> {
    /// `parse` gets a row, and returns `None` for NULL.
    pub fn new(is_constant: bool, parse: impl Fn(usize) -> Option<Result<T>> + 'a) -> Result<Self> {
        if is_constant {
            Ok(Self::Constant(parse(0).transpose()?))
        } else {
            Ok(Self::Column(Box::new(parse)))
        }
    }

    pub fn text(text: Text<'a>, parse: impl Fn(&str) -> Result<T> + 'a) -> Result<Self> {
        Self::new(text.constant, move |row| text.get(row).map(&parse))
    }

    /// For an argument that may be missing.
    pub fn text_or(
        text: Option<Text<'a>>,
        default: &str,
        parse: impl Fn(&str) -> Result<T> + 'a,
    ) -> Result<Self> {
        match text {
            Some(text) => Self::text(text, parse),
            None => Ok(Self::Constant(Some(parse(default)?))),
        }
    }

    /// The result of a row, computed from its value of the argument. `None` is NULL.
    #[inline]
    pub fn with<R>(
        &self,
        row: usize,
        compute: impl FnOnce(&T) -> Option<Result<R>>,
    ) -> Option<Result<R>> {
        match self {
            Self::Constant(value) => compute(value.as_ref()?),
            Self::Column(parse) => match parse(row)? {
                Ok(value) => compute(&value),
                Err(error) => Some(Err(error)),
            },
        }
    }
}

/// Checks the literal arguments of all calls in a coerced expression.
///
/// # Errors
/// For a literal with which a call would fail on every row.
pub fn check_constants(expr: &Expr, schema: &DFSchema) -> crate::Result<()> {
    expr.apply(|node| {
        if let Expr::ScalarFunction(call) = node
            && let Some(function) = built_in(call)
            && function.parses()
        {
            let argument = |argument: &Expr| match argument {
                Expr::Literal(value, _) => Ok(ColumnarValue::Scalar(value.clone())),
                other => {
                    let field = field_of(other, schema)?;
                    Ok(ColumnarValue::Array(new_empty_array(field.data_type())))
                }
            };
            let arguments = call.args.iter().map(argument).collect::<Result<_>>()?;
            let result = field_of(node, schema)?;
            with_allowance(BATCH_BYTES, || {
                function.dry_run(arguments, result.data_type())
            })?;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

/// Whether a call can fail because of an argument that it parses, or because its function is
/// declared fallible.
pub fn rejects_rows(call: &ScalarFunction) -> bool {
    let varies = |index: usize| !matches!(call.args.get(index), None | Some(Expr::Literal(..)));
    built_in(call).is_some_and(|function| function.rejects_rows(varies))
}

fn built_in(call: &ScalarFunction) -> Option<&Function> {
    call.func.inner().downcast_ref()
}
