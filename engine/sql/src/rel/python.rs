//! Calls of Python and Java functions.
//!
//! A scalar call stays inside its expression while the query is optimized, so keys, time
//! attributes and column pruning treat it like a built-in function. It is never constant, and it
//! can fail. Lowering moves it into an operator of its own.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion_common::{Result as DfResult, internal_err};
use datafusion_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Volatility,
};
use sqlparser::tokenizer::Location;
use weir_expr::tree;
use weir_proto::v1::python_function::Kind;

use super::RelRef;
use crate::error::{Result, SqlError};
use crate::python::Signature;

/// A relation with the input's columns, then the results of Python functions.
#[derive(Debug, Clone)]
pub(crate) struct PythonOp {
    pub input: RelRef,
    pub calls: Calls,
}

#[derive(Debug, Clone)]
pub(crate) enum Calls {
    /// One column per call.
    Scalar(Vec<ColumnCall>),
    /// With `outer`, an input row without results is kept.
    Table { call: ColumnCall, outer: bool },
}

/// A call whose arguments are input columns.
#[derive(Debug, Clone)]
pub(crate) struct ColumnCall {
    pub function: Arc<Signature>,
    pub arguments: Vec<usize>,
    /// The function is called only where this column is TRUE.
    pub condition: Option<usize>,
}

impl Calls {
    pub fn all(&self) -> &[ColumnCall] {
        match self {
            Self::Scalar(calls) => calls,
            Self::Table { call, .. } => std::slice::from_ref(call),
        }
    }

    /// All calls, to be changed.
    pub fn all_mut(&mut self) -> &mut [ColumnCall] {
        match self {
            Self::Scalar(calls) => calls,
            Self::Table { call, .. } => std::slice::from_mut(call),
        }
    }
}

/// The function of a call in an expression. Its position is not part of its identity, so that
/// `SELECT f(x)` matches `GROUP BY f(x)`.
#[derive(Debug, Clone)]
pub(crate) struct Callee {
    pub function: Arc<Signature>,
    /// Prefixed, so that no rule mistakes it for a built-in function of the same name.
    internal_name: String,
    typing: datafusion_expr::Signature,
    pub site: Location,
    /// False in views and tables, whose positions refer to another statement.
    pub in_statement: bool,
    /// Set for a Java call until the types of its arguments, and so its signature, are known.
    pub is_unresolved: bool,
}

impl Callee {
    pub fn new(function: Arc<Signature>, site: Location, in_statement: bool) -> Self {
        let volatility = match function.function.non_deterministic {
            true => Volatility::Volatile,
            false => Volatility::Stable,
        };
        Self {
            internal_name: format!("__python_{}", function.name()),
            typing: datafusion_expr::Signature::user_defined(volatility),
            function,
            site,
            in_statement,
            is_unresolved: false,
        }
    }

    pub fn call(self, arguments: Vec<Expr>) -> Expr {
        ScalarUDF::new_from_impl(self).call(arguments)
    }

    pub fn locate(&self, error: SqlError) -> SqlError {
        match self.in_statement {
            true => error.at_location(self.site),
            false => error,
        }
    }

    pub fn refusal(&self, place: &str) -> SqlError {
        let label = self.function.label();
        self.locate(SqlError::unsupported(format!("{label} in {place}")))
    }
}

impl PartialEq for Callee {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.function, &other.function)
            || self.function.function == other.function.function
    }
}

impl Eq for Callee {}

impl Hash for Callee {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.internal_name.hash(state);
    }
}

impl ScalarUDFImpl for Callee {
    fn name(&self) -> &str {
        &self.internal_name
    }

    fn signature(&self) -> &datafusion_expr::Signature {
        &self.typing
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        Ok(types.to_vec())
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(self.function.result.logical_type.to_arrow())
    }

    fn return_field_from_args(&self, _: ReturnFieldArgs) -> DfResult<FieldRef> {
        Ok(Arc::new(
            self.function.result.to_field(self.function.name()),
        ))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        internal_err!("'{}' runs only in a worker", self.function.name())
    }
}

/// The function and arguments, if the node itself is a Python call.
pub(crate) fn as_call(node: &Expr) -> Option<(&Callee, &[Expr])> {
    let Expr::ScalarFunction(call) = node else {
        return None;
    };
    Some((call.func.inner().downcast_ref::<Callee>()?, &call.args))
}

fn first_call(expr: &Expr) -> Option<&Callee> {
    tree::nodes(expr).find_map(|node| Some(as_call(node)?.0))
}

pub(crate) fn is_called(expr: &Expr) -> bool {
    first_call(expr).is_some()
}

/// Fails if an expression calls Python. `place` completes "Python function 'f' in ...".
pub(crate) fn refuse(expr: &Expr, place: &str) -> Result<()> {
    first_call(expr).map_or(Ok(()), |callee| Err(callee.refusal(place)))
}

pub(crate) fn is_pandas(signature: &Signature) -> bool {
    signature.function.kind() == Kind::PandasAggregate
}

/// Whether the calls have a result for an empty input. PyFlink calls no pandas function for it.
pub(crate) fn aggregates_no_rows(calls: &[super::Aggregate]) -> bool {
    let mut functions = calls.iter().map(|call| call.python.as_deref());
    calls.is_empty() || !functions.all(|function| function.is_some_and(is_pandas))
}
