//! Aggregate functions that are made of others: variances of sums and counts, texts and JSON of collected values. A call of one becomes calls of
//! functions that operators have, and an expression over their results.

use datafusion_common::ScalarValue;
use datafusion_expr::{Cast, Expr, Operator, binary_expr};
use sqlparser::ast::{
    self, DuplicateTreatment, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, JsonNullClause, NullTreatment,
};
use weir_dataflow::agg::{ARRAY_AGG_IGNORE_NULLS, SQUARED_DISTANCES, Variance};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::{KNOWN_AS, case, types};

use super::expr::Analyzer;
use super::over_window::Direction;
use crate::error::{Result, SqlError};
use crate::rel::aggregate::is_numeric;
use crate::rel::expr::{literal_expr, scalar, text};

/// Functions that are made of others, or have clauses of their own.
pub(super) const COMPOSITE: [&str; 12] = [
    "STDDEV_POP",
    "STDDEV_SAMP",
    "STDDEV",
    "VAR_POP",
    "VAR_SAMP",
    "VARIANCE",
    "LISTAGG",
    "ARRAY_AGG",
    "JSON_OBJECTAGG",
    "JSON_ARRAYAGG",
    "PERCENTILE",
    "COLLECT",
];

/// What is written between the parentheses of a call, but for DISTINCT.
pub(super) struct Arguments<'a> {
    /// The arguments, then the sort keys.
    pub expressions: Vec<&'a ast::Expr>,
    /// ARRAY_AGG: one for each sort key.
    pub order: Vec<Direction>,
    /// ARRAY_AGG: `IGNORE NULLS`, JSON_ARRAYAGG and JSON_OBJECTAGG: `ABSENT ON NULL`.
    pub ignores_nulls: bool,
}

impl Arguments<'_> {
    pub fn typed(&self, analyzer: &mut Analyzer<'_>) -> Result<Vec<(Expr, LogicalField)>> {
        let expressions = self.expressions.iter();
        expressions.map(|expr| analyzer.typed(expr)).collect()
    }
    /// The arguments of [`SORTED_ARRAY_AGG`] that follow the collected rows.
    pub fn sort_flags(&self) -> impl Iterator<Item = bool> {
        let keys = self.order.iter();
        let keys = keys.flat_map(|key| [key.descending, key.nulls_first]);
        std::iter::once(self.ignores_nulls).chain(keys)
    }
}

/// The scalar function that sorts what ARRAY_AGG has collected.
pub(super) const SORTED_ARRAY_AGG: &str = "__sorted_array_agg";

/// Variances keep sums of squares with OVER, and distances from the mean elsewhere.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Grouped,
    /// Grouped, over an input with updates, whose state is exact for every type.
    Retracting,
    Over,
}

/// One of the calls that a call is made of.
pub(super) struct Part {
    pub function: &'static str,
    pub argument: Expr,
}

/// Makes the result of a call of those of its parts.
type Combine = dyn Fn(&[Expr]) -> Result<Expr>;

/// A call, taken apart. `result` makes it of the results of the parts.
pub(super) struct Composite {
    pub parts: Vec<Part>,
    pub result: Box<Combine>,
}

impl Composite {
    /// One aggregate, and an expression over its result.
    pub fn of_one(
        function: &'static str,
        argument: Expr,
        result: impl Fn(Expr) -> Result<Expr> + 'static,
    ) -> Self {
        Self {
            parts: vec![Part { function, argument }],
            result: Box::new(move |parts| result(parts[0].clone())),
        }
    }
}

/// Reads the arguments of a function of [`COMPOSITE`].
pub(super) fn arguments<'a>(name: &str, function: &'a Function) -> Result<Arguments<'a>> {
    let unsupported = || SqlError::unsupported(format!("{function}"));
    let FunctionArguments::List(list) = &function.args else {
        return Err(unsupported());
    };
    let mut arguments = Arguments {
        expressions: Vec::new(),
        order: Vec::new(),
        ignores_nulls: name == "JSON_ARRAYAGG",
    };
    for argument in &list.args {
        match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => arguments.expressions.push(expr),
            FunctionArg::ExprNamed {
                name: key,
                arg: FunctionArgExpr::Expr(value),
                ..
            } => arguments.expressions.extend([key, value]),
            _ => return Err(unsupported()),
        }
    }
    let mut nulls = function.null_treatment;
    for clause in &list.clauses {
        match clause {
            FunctionArgumentClause::IgnoreOrRespectNulls(written) => nulls = Some(*written),
            FunctionArgumentClause::JsonNullClause(written) => {
                arguments.ignores_nulls = *written == JsonNullClause::AbsentOnNull;
            }
            FunctionArgumentClause::OrderBy(keys) if name == "ARRAY_AGG" => {
                let [value] = arguments.expressions[..] else {
                    return Err(SqlError::new("ARRAY_AGG takes one argument"));
                };
                if list.duplicate_treatment == Some(DuplicateTreatment::Distinct)
                    && keys.iter().any(|key| key.expr != *value)
                {
                    return Err(SqlError::new(
                        "with DISTINCT, ARRAY_AGG can be ordered only by its argument",
                    ));
                }
                for key in keys {
                    arguments.expressions.push(&key.expr);
                    arguments.order.push(Direction::of(&key.options));
                }
            }
            FunctionArgumentClause::OrderBy(_) => {
                return Err(SqlError::unsupported(format!("ORDER BY in {name}")));
            }
            _ => return Err(unsupported()),
        }
    }
    match nulls {
        Some(_) if name != "ARRAY_AGG" => Err(SqlError::new(format!(
            "{name} does not support IGNORE NULLS or RESPECT NULLS"
        ))),
        Some(NullTreatment::IgnoreNulls) => {
            arguments.ignores_nulls = true;
            Ok(arguments)
        }
        _ => Ok(arguments),
    }
}

/// Takes a call apart. `arguments` with their types, coerced.
pub(super) fn compose(
    name: &'static str,
    arguments: Vec<(Expr, LogicalField)>,
    written: &Arguments<'_>,
    place: Place,
) -> Result<Composite> {
    let ignores_nulls = written.ignores_nulls;
    match name {
        "ARRAY_AGG" if !written.order.is_empty() => sorted_array(arguments, written),
        "LISTAGG" => listagg(arguments),
        "ARRAY_AGG" | "COLLECT" => {
            let [(argument, _)] = one(name, arguments)?;
            let function = match (name, ignores_nulls) {
                ("COLLECT", _) => "COLLECT",
                (_, true) => ARRAY_AGG_IGNORE_NULLS,
                (_, false) => "ARRAY_AGG",
            };
            Ok(Composite::of_one(function, argument, Ok))
        }
        "JSON_ARRAYAGG" => {
            let [(argument, _)] = one(name, arguments)?;
            let function = match ignores_nulls {
                true => ARRAY_AGG_IGNORE_NULLS,
                false => "ARRAY_AGG",
            };
            let argument = scalar("JSON_STRING", vec![argument])?;
            let result = |values| scalar("__json_arrayagg", vec![values]);
            Ok(Composite::of_one(function, argument, result))
        }
        "JSON_OBJECTAGG" => json_object(arguments, ignores_nulls),
        "PERCENTILE" => percentile(arguments),
        _ => variance(name, arguments, place),
    }
}

fn sorted_array(
    arguments: Vec<(Expr, LogicalField)>,
    written: &Arguments<'_>,
) -> Result<Composite> {
    let row = arguments.into_iter().map(|(expr, _)| expr).collect();
    let flags = written.sort_flags().map(|flag| literal_expr(flag.into()));
    let flags: Vec<Expr> = flags.collect();
    let result = move |rows| scalar(SORTED_ARRAY_AGG, [vec![rows], flags.clone()].concat());
    Ok(Composite::of_one("ARRAY_AGG", scalar("ROW", row)?, result))
}

/// Resolves `$STDDEV_POP(sum of squares, sum, count, result)` and its kin, which MATCH_RECOGNIZE puts in place of a variance.
pub(super) fn variance_of_sums(
    analyzer: &mut Analyzer<'_>,
    name: &str,
    function: &Function,
) -> Result<Option<Expr>> {
    let is_variance =
        |known: &&str| name.strip_prefix('$') == Some(*known) && Variance::of(known).is_some();
    let Some(name) = COMPOSITE.into_iter().find(is_variance) else {
        return Ok(None);
    };
    let sums = arguments(name, function)?.typed(analyzer)?;
    let [(squares, _), sum, (count, _), (result, _)] = one(name, sums)?;
    let composite = variance(name, vec![sum.clone()], Place::Over)?;
    (composite.result)(&[squares, sum.0, count, result]).map(Some)
}

fn one<const N: usize>(
    name: &str,
    arguments: Vec<(Expr, LogicalField)>,
) -> Result<[(Expr, LogicalField); N]> {
    let given = arguments.len();
    arguments
        .try_into()
        .map_err(|_| SqlError::new(format!("{name} takes {N} argument(s), not {given}")))
}

fn is_text(field: &LogicalField) -> bool {
    types::is_text(&field.logical_type) || field.logical_type == LogicalType::Null
}

fn listagg(mut arguments: Vec<(Expr, LogicalField)>) -> Result<Composite> {
    let separator = match arguments.len() {
        2 => match arguments.pop() {
            Some((Expr::Literal(value, _), field)) if is_text(&field) => literal_expr(value),
            _ => {
                return Err(SqlError::new(
                    "the separator of LISTAGG must be a string literal",
                ));
            }
        },
        _ => text(","),
    };
    let [(argument, field)] = one("LISTAGG", arguments)?;
    if !is_text(&field) {
        return Err(SqlError::new(format!(
            "LISTAGG does not support arguments of type {}; expected a string",
            field.logical_type
        ))
        .hint("CAST it to STRING"));
    }
    let argument = cast(argument, LogicalType::VarChar(u32::MAX));
    let result = move |texts| scalar("ARRAY_JOIN", vec![texts, separator.clone()]);
    Ok(Composite::of_one(ARRAY_AGG_IGNORE_NULLS, argument, result))
}

fn json_object(arguments: Vec<(Expr, LogicalField)>, ignores_nulls: bool) -> Result<Composite> {
    if arguments.len() != 2 {
        return Err(SqlError::new(
            "JSON_OBJECTAGG takes one key and one value: JSON_OBJECTAGG(KEY k VALUE v)",
        ));
    }
    let [(key, key_field), (value, _)] = one("JSON_OBJECTAGG", arguments)?;
    if !is_text(&key_field) {
        return Err(SqlError::new(format!(
            "a key of JSON_OBJECTAGG must be a string, not {}",
            key_field.logical_type
        )));
    }
    let key = cast(key, LogicalType::VarChar(u32::MAX));
    let value = scalar("JSON_STRING", vec![value])?;
    let on_null = if ignores_nulls { "ABSENT" } else { "NULL" };
    let pair = scalar("ROW", vec![key, value])?;
    let result = move |pairs| scalar("__json_objectagg", vec![pairs, text(on_null)]);
    Ok(Composite::of_one("ARRAY_AGG", pair, result))
}

/// PERCENTILE(value, share [, how often the value counts]).
fn percentile(mut arguments: Vec<(Expr, LogicalField)>) -> Result<Composite> {
    let frequency = match arguments.len() {
        3 => arguments.pop(),
        _ => None,
    };
    let [(value, field), (share, share_field)] = one("PERCENTILE", arguments)?;
    let share_is_number = match &share_field.logical_type {
        LogicalType::Array(element) => is_numeric(element),
        _ => is_numeric(&share_field),
    };
    let counts = frequency.as_ref().is_none_or(|(_, field)| {
        types::is_integer(&field.logical_type) || field.logical_type == LogicalType::Null
    });
    if !is_numeric(&field) || !share_is_number || !counts {
        return Err(SqlError::new(
            "PERCENTILE requires a numeric value, a percentage from 0.0 to 1.0 (or an array of \
             percentages) and an optional integer frequency",
        ));
    }
    if share.any_column_refs() {
        return Err(SqlError::new(
            "the percentage of PERCENTILE must be a constant",
        ));
    }
    let value = cast(value, LogicalType::Double);
    let argument = match frequency {
        Some((frequency, _)) => scalar("ROW", vec![value, cast(frequency, LogicalType::BigInt)])?,
        None => value,
    };
    let result = move |values| scalar("__percentile", vec![values, share.clone()]);
    Ok(Composite::of_one("COLLECT", argument, result))
}

fn variance(
    name: &'static str,
    arguments: Vec<(Expr, LogicalField)>,
    place: Place,
) -> Result<Composite> {
    let [(argument, field)] = one(name, arguments)?;
    if !is_numeric(&field) {
        return Err(SqlError::new(format!(
            "{name} does not support arguments of type {}; expected a number",
            field.logical_type
        )));
    }
    let result_type = type_of_variance(&field);
    let sample = !name.ends_with("_POP");
    let root = name.starts_with("STDDEV");
    let finish = move |divided: Expr| {
        let half = literal_expr(ScalarValue::Float64(Some(0.5)));
        let result = match root {
            true => scalar("POWER", vec![divided, half])?,
            false => divided,
        };
        Ok(cast(result, result_type.clone()))
    };
    let part = |function, argument| Part { function, argument };
    if place != Place::Over {
        // The formula would waste the precision and range of exact state. It then only identifies the operators, and a third part is the result.
        let is_exact =
            place == Place::Retracting || !type_of_variance(&field).to_arrow().is_floating();
        let functions = [SQUARED_DISTANCES, "COUNT"].into_iter();
        let parts = functions.chain(is_exact.then_some(name));
        return Ok(Composite {
            parts: parts
                .map(|function| part(function, argument.clone()))
                .collect(),
            result: Box::new(move |parts| {
                let count = divisor(parts[1].clone(), sample);
                let formula = finish(binary_expr(parts[0].clone(), Operator::Divide, count))?;
                match parts.get(2) {
                    Some(result) => scalar(KNOWN_AS, vec![formula, result.clone()]),
                    None => Ok(formula),
                }
            }),
        });
    }
    // The last part is the result. The others, and the formula, only identify the operators and their state.
    let squared = binary_expr(argument.clone(), Operator::Multiply, argument.clone());
    let squared = scalar(KNOWN_AS, vec![squared])?;
    let count_type = type_of_variance(&field);
    Ok(Composite {
        parts: vec![
            part("SUM", squared),
            part("SUM", argument.clone()),
            part("COUNT", argument.clone()),
            part(name, argument),
        ],
        result: Box::new(move |parts| {
            let count = cast(parts[2].clone(), count_type.clone());
            let square = binary_expr(parts[1].clone(), Operator::Multiply, parts[1].clone());
            let mean = binary_expr(square, Operator::Divide, count.clone());
            let distances = binary_expr(parts[0].clone(), Operator::Minus, mean);
            let divisor = match sample {
                true => divisor(parts[2].clone(), true),
                false => count,
            };
            let formula = finish(binary_expr(distances, Operator::Divide, divisor))?;
            scalar(KNOWN_AS, vec![formula, parts[3].clone()])
        }),
    })
}

/// The type of the result.
fn type_of_variance(field: &LogicalField) -> LogicalType {
    match field.logical_type {
        LogicalType::Decimal(_, scale) => LogicalType::Decimal(38, scale.max(6)),
        LogicalType::Null => LogicalType::Double,
        ref other => other.clone(),
    }
}

/// The count, or one less: NULL for one value of a sample.
fn divisor(count: Expr, sample: bool) -> Expr {
    if !sample {
        return count;
    }
    let one = literal_expr(ScalarValue::Int64(Some(1)));
    let is_one = binary_expr(count.clone(), Operator::Eq, one.clone());
    let less = binary_expr(count, Operator::Minus, one);
    let null = literal_expr(ScalarValue::Int64(None));
    case(vec![(is_one, null)], Some(less))
}

fn cast(expr: Expr, to: LogicalType) -> Expr {
    let field = LogicalField::nullable(to).to_field("cast");
    Expr::Cast(Cast::new_from_field(
        Box::new(expr),
        std::sync::Arc::new(field),
    ))
}
