//! How a function is declared: name, parameters, result type and a kernel over columns.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion_common::{Result, ScalarValue, internal_err, plan_err};
use datafusion_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility,
};
use weir_dataflow::types::{LogicalField, LogicalType};

use super::call::Call;
use super::params::{Argument, Param, Returns};
use super::random::Sequence;
use crate::size;

/// Computes a column from the arguments' columns.
pub(crate) type Kernel = fn(&Call) -> Result<ArrayRef>;

/// A scalar function of Flink, or one that the planner puts in (`__...`).
#[derive(Debug, Clone)]
pub struct Function {
    pub(super) name: &'static str,
    aliases: Vec<String>,
    pub(super) params: &'static [Param],
    /// How many of `params` must be there.
    pub(super) required: usize,
    /// The last parameter may be repeated.
    pub(super) variadic: bool,
    pub(super) returns: Returns,
    nullability: Nullability,
    result_size: ResultSize,
    lazy: bool,
    pub(super) reads_clock: bool,
    /// See [`Self::parsing`].
    pub(super) parsed: Option<&'static [usize]>,
    fallible: bool,
    /// The call has the mark that [`Self::reading_iso`] sets.
    pub(crate) reads_iso: bool,
    signature: Signature,
    kernel: Kernel,
}

/// How the size limits are enforced before the result is allocated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ResultSize {
    /// The kernel checks it, or the result is at most a few times as large as one argument.
    Bounded,
    /// The result contains all arguments, so their sizes are checked.
    AllArguments,
    /// The result is a part of an argument and takes no memory.
    Shared,
}

/// When the result may be NULL.
#[derive(Debug, Clone, Copy)]
enum Nullability {
    Always,
    /// If one of the arguments may be.
    AnyArgument,
    /// If all of the arguments may be.
    AllArguments,
    Never,
}

impl Function {
    pub(crate) fn new(
        name: &'static str,
        params: &'static [Param],
        returns: impl Into<Returns>,
        kernel: Kernel,
    ) -> Self {
        Self {
            name,
            aliases: Vec::new(),
            params,
            required: params.len(),
            variadic: false,
            returns: returns.into(),
            nullability: Nullability::Always,
            result_size: ResultSize::Bounded,
            lazy: false,
            reads_clock: false,
            parsed: None,
            fallible: false,
            reads_iso: false,
            signature: Signature::user_defined(Volatility::Immutable),
            kernel,
        }
    }

    pub(crate) fn alias(mut self, name: &str) -> Self {
        self.aliases.push(name.to_owned());
        self
    }

    /// The last `count` parameters may be left out.
    pub(crate) fn optional(mut self, count: usize) -> Self {
        self.required = self.params.len() - count;
        self
    }

    /// The last parameter may come any number of times (also never, if it is optional).
    pub(crate) fn variadic(mut self) -> Self {
        self.variadic = true;
        self
    }

    /// Gives another value with each call.
    pub(crate) fn volatile(mut self) -> Self {
        self.signature = Signature::user_defined(Volatility::Volatile);
        self
    }

    /// Its value depends on when a row is processed.
    pub(crate) fn reading_clock(mut self) -> Self {
        self.reads_clock = true;
        self.volatile()
    }

    /// The kernel checks the types of all arguments, and the constants at these positions, before it
    /// looks at a row. See `parsed.rs`.
    pub(crate) fn parsing(mut self, positions: &'static [usize]) -> Self {
        self.parsed = Some(positions);
        self
    }

    /// Fails on some values, whatever its constants are.
    pub(crate) fn fallible(mut self) -> Self {
        self.fallible = true;
        self
    }

    /// NULL only if an argument is.
    pub(crate) fn strict(mut self) -> Self {
        self.nullability = Nullability::AnyArgument;
        self
    }

    /// NULL only if all arguments are.
    pub(crate) fn null_if_all_are(mut self) -> Self {
        self.nullability = Nullability::AllArguments;
        self
    }

    pub(crate) fn never_null(mut self) -> Self {
        self.nullability = Nullability::Never;
        self
    }

    /// The result contains all arguments.
    pub(crate) fn gathering(mut self) -> Self {
        self.result_size = ResultSize::AllArguments;
        self
    }

    /// The result shares the buffers of an argument.
    pub(crate) fn zero_copy(mut self) -> Self {
        self.result_size = ResultSize::Shared;
        self
    }

    /// Arguments behind the first have to be left alone where they are not needed.
    pub(crate) fn lazy(mut self) -> Self {
        self.lazy = true;
        self
    }

    fn nullable(&self, fields: &[FieldRef]) -> bool {
        match self.nullability {
            Nullability::Always => true,
            Nullability::Never => false,
            Nullability::AnyArgument => fields.iter().any(|field| field.is_nullable()),
            Nullability::AllArguments => fields.iter().all(|field| field.is_nullable()),
        }
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
            && self.reads_iso == other.reads_iso
            && self.fixed_result() == other.fixed_result()
    }
}

impl Eq for Function {}

impl Hash for Function {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn short_circuits(&self) -> bool {
        self.lazy
    }

    fn return_type(&self, _types: &[DataType]) -> Result<DataType> {
        internal_err!(
            "{}: the result type comes from return_field_from_args",
            self.name
        )
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let fields: Vec<FieldRef> = types
            .iter()
            .map(|data_type| Arc::new(Field::new("", data_type.clone(), true)))
            .collect();
        let arguments = arguments(self.name, &fields, &[])?;
        let params = self.resolve_params(&arguments)?;
        Ok(params.iter().map(LogicalType::to_arrow).collect())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let arguments = arguments(self.name, args.arg_fields, args.scalar_arguments)?;
        let (_, returns) = self.resolve(&arguments)?;
        let field = LogicalField::new(returns, self.nullable(args.arg_fields));
        Ok(Arc::new(field.to_field(self.name)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.invoke(
            args.args,
            args.number_rows,
            args.return_field.data_type(),
            Sequence::default(),
        )
    }
}

impl Function {
    pub(crate) fn sql_name(&self) -> &'static str {
        self.name
    }

    /// The result's type, unless that depends on the arguments.
    pub(crate) fn fixed_result(&self) -> Option<&LogicalType> {
        match &self.returns {
            Returns::Type(result) => Some(result),
            _ => None,
        }
    }

    /// The function for a call whose type the planner has chosen. A plan stores that type with the call, and the kernel obeys it.
    pub(crate) fn returning(&self, result: LogicalType) -> Self {
        Self {
            returns: Returns::Type(result),
            ..self.clone()
        }
    }

    /// The function for a call that [reads a time from a string](crate::coerce::reads_time_text). Plans before 0.5.0 lack this mark, and
    /// keep their results, so that retractions find the rows in their state.
    pub(crate) fn reading_iso(&self) -> Self {
        Self {
            reads_iso: true,
            ..self.clone()
        }
    }

    pub(crate) fn is_volatile(&self) -> bool {
        self.signature.volatility == Volatility::Volatile
    }

    /// `varies`: whether the call has an argument at that position that is no literal.
    pub(crate) fn rejects_rows(&self, varies: impl Fn(usize) -> bool) -> bool {
        let mut parsed = self.parsed.into_iter().flatten().copied();
        self.fallible || parsed.any(varies)
    }

    /// Whether the kernel checks its constants, as [`Self::parsing`] declares.
    pub(crate) fn parses(&self) -> bool {
        self.parsed.is_some()
    }

    /// Runs the kernel without rows.
    pub(crate) fn dry_run(&self, arguments: Vec<ColumnarValue>, returns: &DataType) -> Result<()> {
        let mut call = Call::new(self.name, arguments, 0, returns, Sequence::default())?;
        call.is_dry_run = true;
        (self.kernel)(&call).map(drop)
    }

    /// Computes `rows` results, or a single one if all arguments are constant.
    pub(crate) fn invoke(
        &self,
        arguments: Vec<ColumnarValue>,
        rows: usize,
        returns: &DataType,
        sequence: Sequence,
    ) -> Result<ColumnarValue> {
        let is_scalar = |value| matches!(value, &ColumnarValue::Scalar(_));
        // A scalar of a list forgets the exact type of its elements.
        let constant = !self.is_volatile()
            && !matches!(returns, DataType::List(_))
            && !arguments.is_empty()
            && arguments.iter().all(is_scalar);
        let rows = if constant { 1 } else { rows };
        let mut call = Call::new(self.name, arguments, rows, returns, sequence)?;
        call.reads_iso = self.reads_iso;
        if self.result_size == ResultSize::AllArguments {
            size::check(call.argument_bytes())?;
        }
        let result = (self.kernel)(&call)?;
        if self.result_size != ResultSize::Shared && size::varies(returns) {
            size::spend(size::bytes(&result))?;
        }
        if constant {
            return ScalarValue::try_from_array(&result, 0).map(ColumnarValue::Scalar);
        }
        Ok(ColumnarValue::Array(result))
    }
}

fn arguments<'a>(
    name: &str,
    fields: &[FieldRef],
    literals: &[Option<&'a ScalarValue>],
) -> Result<Vec<Argument<'a>>> {
    let mut arguments = Vec::with_capacity(fields.len());
    for (index, field) in fields.iter().enumerate() {
        let Some(logical_type) = LogicalType::from_field(field) else {
            return plan_err!(
                "{name} does not support arguments of type {}",
                field.data_type()
            );
        };
        arguments.push(Argument {
            logical_type,
            nullable: field.is_nullable(),
            literal: literals.get(index).copied().flatten(),
        });
    }
    Ok(arguments)
}
