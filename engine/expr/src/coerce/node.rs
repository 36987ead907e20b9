//! The rules node by node; the children are coerced already.

use std::sync::Arc;

use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::expr::{Between, Case, InList, Like, ScalarFunction};
use datafusion_expr::{Expr, Operator, lit};
use weir_dataflow::types::{LogicalField, LogicalType};

use super::exceeding::may_exceed_in;
use super::types::{
    STRING, check_order, common_type, comparison_type, is_exact, is_integer, is_numeric,
    is_temporal, is_text,
};
use super::{
    AS_FLOAT, Coercer, IMPLICIT, KNOWN_AS, PLAIN, annotated, binary, check_literal, digits,
    function_call, is_written, literal, plain_cast, reads_time_text, type_of, wrapping_call,
};
use crate::cast::{SIZED, alters_comparison, is_plain_widening, trusts_length};
use crate::error::{ExprError, Result};
use crate::functions::{Argument, Function, NEGATE};
use datafusion_expr::ScalarUDFImpl;
use itertools::Itertools;

impl Coercer {
    pub(super) fn node(&self, expr: Expr, schema: &DFSchema) -> Result<Expr> {
        let condition = |inner: Box<Expr>| self.boolean(*inner, schema).map(Box::new);
        match expr {
            Expr::Literal(..) => Ok(literal(expr)),
            Expr::BinaryExpr(node) => self.binary(*node.left, node.op, *node.right, schema),
            Expr::Not(inner) => condition(inner).map(Expr::Not),
            Expr::IsTrue(inner) => condition(inner).map(Expr::IsTrue),
            Expr::IsFalse(inner) => condition(inner).map(Expr::IsFalse),
            Expr::IsUnknown(inner) => condition(inner).map(Expr::IsUnknown),
            Expr::IsNotTrue(inner) => condition(inner).map(Expr::IsNotTrue),
            Expr::IsNotFalse(inner) => condition(inner).map(Expr::IsNotFalse),
            Expr::IsNotUnknown(inner) => condition(inner).map(Expr::IsNotUnknown),
            Expr::Negative(inner) => self.negative(*inner, schema),
            Expr::Like(like) => self.like(like, schema),
            Expr::Between(between) => self.between(between, schema),
            Expr::InList(list) => self.in_list(list, schema),
            Expr::Case(case) => self.case(case, schema),
            Expr::Cast(cast) if cast.field.name() == IMPLICIT => {
                self.cast_node("__implicit_cast", *cast.expr, &cast.field, schema)
            }
            Expr::Cast(cast) => self.cast_node("__cast", *cast.expr, &cast.field, schema),
            Expr::TryCast(cast) => self.cast_node("__try_cast", *cast.expr, &cast.field, schema),
            Expr::ScalarFunction(call) => self.function(call, true, schema),
            other => Ok(other),
        }
    }

    fn cast_node(
        &self,
        function: &str,
        mut expr: Expr,
        field: &arrow::datatypes::Field,
        schema: &DFSchema,
    ) -> Result<Expr> {
        let Some(target) = LogicalType::from_field(field) else {
            return Err(ExprError::Type(format!(
                "cannot cast to the unsupported type {}",
                field.data_type()
            )));
        };
        // A NULL literal takes the target's type.
        let is_null = expr.as_literal().is_some_and(ScalarValue::is_null);
        if is_null {
            expr = self.cast_to(expr, &target, schema)?;
        }
        let from = type_of(&expr, schema)?.logical_type;
        let is_literal = matches!(expr, Expr::Literal(..));
        let is_explicit = ![IMPLICIT, PLAIN].contains(&field.name().as_str());
        let bounds =
            is_explicit && is_exact(&from) && is_exact(&target) && may_exceed_in(&expr, schema);
        if bounds && function == "__try_cast" {
            return self.own_cast(function, expr, &from, &target);
        }
        let cast = if from == target && !is_literal {
            expr
        } else if from == target || (function != "__try_cast" && is_plain_widening(&from, &target))
        {
            // A cast that only names a type stays, too: a literal's type is told by it, and VARCHAR(10) becomes STRING.
            plain_cast(expr, &target)
        } else {
            self.own_cast(function, expr, &from, &target)?
        };
        let is_unchecked = bounds || trusts_length(&from, &target);
        if is_literal || !is_explicit || self.legacy_cast || !is_unchecked {
            return Ok(cast);
        }
        let name = lit(target.to_string());
        function_call(SIZED, vec![cast, name.clone(), name])
    }

    fn negative(&self, inner: Expr, schema: &DFSchema) -> Result<Expr> {
        match type_of(&inner, schema)?.logical_type {
            given @ (LogicalType::Boolean | LogicalType::Char(_) | LogicalType::VarChar(_)) => {
                Err(ExprError::Type(format!(
                    "cannot apply unary '-' to an argument of type {given}"
                )))
            }
            // DataFusion cannot negate a duration.
            LogicalType::IntervalDayTime if !matches!(inner, Expr::Literal(..)) => {
                let minus_one = Expr::Literal(ScalarValue::Int32(Some(-1)), None);
                self.call("__times", vec![inner, minus_one], schema)
            }
            given if self.wraps(&given) && !matches!(inner, Expr::Literal(..)) => {
                wrapping_call(NEGATE, vec![inner])
            }
            _ => Ok(negative(inner)),
        }
    }

    /// `may_repeat`: the arguments are small enough to be copied into the branches of a CASE.
    pub(super) fn function(
        &self,
        call: ScalarFunction,
        may_repeat: bool,
        schema: &DFSchema,
    ) -> Result<Expr> {
        let func = Arc::clone(&call.func);
        let Some(function) = func.inner().downcast_ref::<Function>() else {
            return Ok(Expr::ScalarFunction(call));
        };
        let mut args: Vec<_> = call.args.into_iter().map(literal).collect();
        let name = function.name();
        if let (
            "JSON_VALUE" | "JSON_QUERY" | "JSON_EXISTS" | "JSON_LENGTH" | "JSON_TYPE",
            Some(document),
        ) = (name, args.first_mut())
            && type_of(document, schema)?.logical_type == LogicalType::Variant
        {
            *document = function_call("JSON_STRING", vec![std::mem::take(document)])?;
        }
        let arguments = args
            .iter()
            .map(|arg| {
                let field = type_of(arg, schema)?;
                Ok(Argument {
                    logical_type: field.logical_type,
                    nullable: field.nullable,
                    literal: arg.as_literal(),
                })
            })
            .collect::<Result<Vec<_>>>()?;
        if name == "TYPEOF" {
            return self.type_text(&args, schema);
        }
        let (mut params, mut returns) = function.resolve(&arguments)?;
        let choices = digits::choices(name, &args);
        if !choices.is_empty() && matches!(returns, LogicalType::Decimal(..)) {
            returns = digits::common_type(choices, returns, schema)?;
            params[args.len() - choices.len()..].fill(returns.clone());
        }
        if matches!(
            name,
            "GREATEST" | "LEAST" | "ARRAY_SORT" | "ARRAY_MIN" | "ARRAY_MAX"
        ) {
            check_order(name, &returns)?;
        }
        // The seconds since 1970 do not depend on the zone.
        let unit = arguments.first().and_then(Argument::text);
        let is_epoch =
            name == "EXTRACT" && unit.is_some_and(|unit| unit.eq_ignore_ascii_case("EPOCH"));
        let finds_key = matches!(name, "ITEM" | "MAP_CONTAINS_KEY")
            && matches!(
                params.first(),
                Some(LogicalType::Map(..) | LogicalType::Multiset(_))
            );
        let finds_element = matches!(name, "ARRAY_CONTAINS" | "ARRAY_POSITION" | "ARRAY_REMOVE");
        let has_numeric_key =
            finds_key && matches!(arguments.get(1), Some(key) if is_numeric(&key.logical_type));
        let args = args
            .into_iter()
            .zip(&params)
            .map(|(arg, param)| match param {
                LogicalType::Null => Ok(arg),
                // A number that no key can equal becomes NULL.
                _ if has_numeric_key && is_integer(param) => {
                    self.cast_by("__equal_cast", arg, param, schema)
                }
                _ if finds_key || finds_element => {
                    self.cast_compared("__equal_cast", arg, param, schema)
                }
                // A text that is no timestamp has no format: Flink gives NULL.
                LogicalType::Timestamp(_) if name == "DATE_FORMAT" => {
                    self.timestamp_of_text(arg, param, schema)
                }
                // Its result has whole seconds.
                LogicalType::BigInt if name == "FROM_UNIXTIME" => {
                    self.cast_by("__cast", arg, param, schema)
                }
                _ => self.cast_to(arg, param, schema),
            })
            .map(|arg| match arg {
                Ok(arg) if !is_epoch => self.local(name, arg, schema),
                other => other,
            })
            .collect::<Result<Vec<_>>>()?;
        match name {
            "COALESCE" | "IFNULL" if may_repeat && !args.iter().skip(1).all(is_at_hand) => {
                Ok(exactly(coalesce(args), &returns))
            }
            "ABS" if self.wraps(&returns) => wrapping_call(name, args),
            "IF" => Ok(exactly(if_else(args), &returns)),
            "NULLIF" => self.null_if(args, may_repeat, schema),
            _ => {
                let is_reader = |operand| reads_time_text(name, operand, &returns);
                let own = if params.first().is_some_and(is_reader) {
                    Some(function.reading_iso())
                } else if function.fixed_result().is_none() {
                    let own_type = digits::result_type(name, &args, &returns, schema)?;
                    own_type.map(|own_type| function.returning(own_type))
                } else {
                    None
                };
                Ok(Expr::ScalarFunction(ScalarFunction {
                    func: own.map_or(call.func, |own| Arc::new(own.into())),
                    args: self.with_zone(name, args),
                }))
            }
        }
    }

    fn timestamp_of_text(
        &self,
        arg: Expr,
        target: &LogicalType,
        schema: &DFSchema,
    ) -> Result<Expr> {
        if !is_text(&type_of(&arg, schema)?.logical_type) {
            return self.cast_to(arg, target, schema);
        }
        let pattern = lit("yyyy-MM-dd HH:mm:ss");
        self.call("__read_timestamp", vec![arg, pattern], schema)
    }

    /// TYPEOF is known as soon as the expression is, with its NOT NULL.
    fn type_text(&self, args: &[Expr], schema: &DFSchema) -> Result<Expr> {
        let [value] = args else {
            return Err(ExprError::Type("TYPEOF takes one argument".to_owned()));
        };
        let text = type_of(value, schema)?.to_string();
        Ok(Expr::Literal(ScalarValue::Utf8(Some(text)), None))
    }

    /// Fields of a TIMESTAMP_LTZ are those of the session's local time.
    fn local(&self, function: &str, arg: Expr, schema: &DFSchema) -> Result<Expr> {
        const OF_LOCAL_TIME: [&str; 12] = [
            "YEAR",
            "QUARTER",
            "MONTH",
            "WEEK",
            "DAYOFYEAR",
            "DAYOFMONTH",
            "DAYOFWEEK",
            "HOUR",
            "MINUTE",
            "SECOND",
            "EXTRACT",
            "DATE_FORMAT",
        ];
        if self.time_zone.is_none() || !OF_LOCAL_TIME.contains(&function) {
            return Ok(arg);
        }
        match type_of(&arg, schema)?.logical_type {
            LogicalType::TimestampLtz(precision) => {
                self.cast_to(arg, &LogicalType::Timestamp(precision), schema)
            }
            _ => Ok(arg),
        }
    }

    /// Functions whose last argument is the session time zone.
    fn with_zone(&self, function: &str, mut args: Vec<Expr>) -> Vec<Expr> {
        let Some(zone) = &self.time_zone else {
            return args;
        };
        match (function, args.len()) {
            ("LOCALTIMESTAMP" | "LOCALTIME" | "CURRENT_TIME" | "CURRENT_DATE", 0) => {
                args.push(lit(zone))
            }
            ("FROM_UNIXTIME" | "UNIX_TIMESTAMP", 1) => {
                args.extend([lit("yyyy-MM-dd HH:mm:ss"), lit(zone)]);
            }
            ("FROM_UNIXTIME" | "UNIX_TIMESTAMP" | "FLOOR" | "CEIL", 2) => args.push(lit(zone)),
            _ => {}
        }
        args
    }

    fn null_if(&self, mut args: Vec<Expr>, may_repeat: bool, schema: &DFSchema) -> Result<Expr> {
        let (Some(other), Some(value)) = (args.pop(), args.pop()) else {
            return Err(ExprError::Type("NULLIF takes two arguments".to_owned()));
        };
        let target = type_of(&value, schema)?.logical_type;
        let other_type = type_of(&other, schema)?.logical_type;
        if !may_repeat
            && (is_numeric(&target) || is_text(&target))
            && let Some(common) = comparison_type(&target, &other_type)
            && (is_numeric(&common) || is_text(&common))
        {
            let other = self.cast_to(other, &common, schema)?;
            return function_call("__nullif", vec![value, other]);
        }
        let equal = self.binary(value.clone(), Operator::Eq, other, schema)?;
        let null = self.cast_to(Expr::Literal(ScalarValue::Null, None), &target, schema)?;
        Ok(exactly(case(vec![(equal, null)], Some(value)), &target))
    }

    fn like(&self, like: Like, schema: &DFSchema) -> Result<Expr> {
        let mut args = vec![*like.expr, *like.pattern];
        args.extend(like.escape_char.map(|escape| lit(escape.to_string())));
        let found = self.call("__like", args, schema)?;
        Ok(negated_if(like.negated, found))
    }

    fn between(&self, between: Between, schema: &DFSchema) -> Result<Expr> {
        let (value, low, high) = (*between.expr, *between.low, *between.high);
        let above = self.binary(value.clone(), Operator::GtEq, low, schema)?;
        let below = self.binary(value, Operator::LtEq, high, schema)?;
        let both = binary(above, Operator::And, below);
        Ok(negated_if(between.negated, both))
    }

    fn in_list(&self, list: InList, schema: &DFSchema) -> Result<Expr> {
        let value_type = type_of(&list.expr, schema)?.logical_type;
        let item_type = |item| type_of(item, schema).map(|field| field.logical_type);
        let types: Vec<_> = list.list.iter().map(item_type).try_collect()?;
        let common = in_type(&value_type, &types)?;
        // A FLOAT is looked up among FLOATs, although the comparison is written as one of DOUBLEs.
        let narrows = value_type == LogicalType::Float && common == LogicalType::Double;
        let exceeds = |own: &LogicalType| !is_text(own) && alters_comparison(own, &common);
        // Two numbers that exceed the common type would be taken for equal.
        let pairs = (exceeds(&value_type) && types.iter().any(exceeds))
            .then(|| self.any_equal(&list, schema))
            .transpose()?;
        let compared = |operand| self.cast_compared("__equal_cast", operand, &common, schema);
        let expr = Box::new(compared(*list.expr)?);
        let items = list
            .list
            .into_iter()
            .zip(types)
            .filter(|(item, item_type)| !is_number_outside(item, item_type, &common))
            .map(|(item, item_type)| {
                let stays_double = item_type == LogicalType::Double && !is_written(&item);
                let annotation = (narrows && !stays_double).then_some(AS_FLOAT);
                annotated(compared(item)?, annotation)
            })
            .collect::<Result<Vec<_>>>()?;
        if items.is_empty() {
            // FALSE, or NULL if the value is.
            let unknown = Expr::Literal(ScalarValue::Boolean(None), None);
            let found = binary(Expr::IsNull(expr), Operator::And, unknown);
            return Ok(negated_if(list.negated, found));
        }
        let found = Expr::InList(InList::new(expr, items, list.negated));
        match pairs.flatten() {
            Some(pairs) => function_call(KNOWN_AS, vec![found, pairs]),
            None => Ok(found),
        }
    }

    /// IN as one comparison for each item.
    fn any_equal(&self, list: &InList, schema: &DFSchema) -> Result<Option<Expr>> {
        let (test, connective) = if list.negated {
            (Operator::NotEq, Operator::And)
        } else {
            (Operator::Eq, Operator::Or)
        };
        let compare =
            |item: &Expr| self.binary(Expr::clone(&list.expr), test, item.clone(), schema);
        let tests = list.list.iter().map(compare).collect::<Result<Vec<_>>>()?;
        Ok(tests
            .into_iter()
            .reduce(|all, next| binary(all, connective, next)))
    }

    fn case(&self, case: Case, schema: &DFSchema) -> Result<Expr> {
        let mut types = Vec::new();
        for (_, then) in &case.when_then_expr {
            types.push(type_of(then, schema)?.logical_type);
        }
        if let Some(otherwise) = &case.else_expr {
            types.push(type_of(otherwise, schema)?.logical_type);
        }
        let Some(result) = common_type(&types) else {
            return Err(ExprError::Type(format!(
                "the results of CASE have no common type: {}",
                types.iter().join(", ")
            )));
        };
        let result = digits::common_type(digits::results(&case), result, schema)?;
        let mut branches = Vec::with_capacity(case.when_then_expr.len());
        for (when, then) in case.when_then_expr {
            let when = match &case.expr {
                Some(base) => self.binary(base.as_ref().clone(), Operator::Eq, *when, schema)?,
                None => self.boolean(*when, schema)?,
            };
            let then = self.cast_to(*then, &result, schema)?;
            branches.push((when, then));
        }
        let cast = |otherwise: Box<Expr>| self.cast_to(*otherwise, &result, schema);
        let otherwise = case.else_expr.map(cast).transpose()?;
        Ok(exactly(self::case(branches, otherwise), &result))
    }
}

fn negated_if(is_negated: bool, test: Expr) -> Expr {
    if is_negated {
        return Expr::Not(Box::new(test));
    }
    test
}

/// The type in which IN compares. Unlike `=`, it converts a list of strings to the type of a number,
/// and a list of numbers to strings.
fn in_type(value: &LogicalType, items: &[LogicalType]) -> Result<LogicalType> {
    let all_are = |test: fn(&LogicalType) -> bool| {
        items.iter().any(test) && items.iter().all(|it| test(it) || *it == LogicalType::Null)
    };
    if is_numeric(value) && all_are(is_text) {
        return Ok(value.clone());
    }
    if is_text(value) && all_are(is_numeric) {
        return Ok(STRING);
    }
    items.iter().try_fold(value.clone(), |common, item| {
        comparison_type(&common, item)
            .ok_or_else(|| ExprError::Type(format!("IN cannot compare {common} with {item}")))
    })
}

/// Whether an item of IN is a literal string with a number that no value of an exact type equals, such as '2.5' for an INT.
fn is_number_outside(item: &Expr, item_type: &LogicalType, common: &LogicalType) -> bool {
    let fits = |to| check_literal("__implicit_cast", item, item_type, to).is_ok();
    is_text(item_type) && is_exact(common) && !fits(common) && fits(&LogicalType::Double)
}

/// DataFusion gives a CASE the Arrow type of its branches; where that does not tell how a time is written, a cast that changes no value does.
fn exactly(case: Expr, logical_type: &LogicalType) -> Expr {
    let field = LogicalField::nullable(logical_type.clone()).to_field("");
    let told = field.metadata().is_empty() || !is_temporal(logical_type);
    if told || !matches!(case, Expr::Case(_)) {
        return case;
    }
    plain_cast(case, logical_type)
}

/// `CASE WHEN ... THEN ... [ELSE ...] END`
pub fn case(branches: Vec<(Expr, Expr)>, otherwise: Option<Expr>) -> Expr {
    let boxed = |(when, then)| (Box::new(when), Box::new(then));
    let branches = branches.into_iter().map(boxed).collect();
    Expr::Case(Case::new(None, branches, otherwise.map(Box::new)))
}

/// Costs nothing and can't fail.
fn is_at_hand(expr: &Expr) -> bool {
    matches!(expr, Expr::Column(_) | Expr::Literal(..))
}

/// The first that is not NULL; those behind it are not evaluated.
fn coalesce(mut args: Vec<Expr>) -> Expr {
    let Some(last) = args.pop() else {
        return Expr::Literal(ScalarValue::Null, None);
    };
    if args.is_empty() {
        return last;
    }
    let branch = |arg: Expr| (Expr::IsNotNull(Box::new(arg.clone())), arg);
    case(args.into_iter().map(branch).collect(), Some(last))
}

fn if_else(mut args: Vec<Expr>) -> Expr {
    let otherwise = args.pop();
    match (args.pop(), args.pop()) {
        (Some(then), Some(when)) => case(vec![(when, then)], otherwise),
        _ => Expr::Literal(ScalarValue::Null, None),
    }
}

/// A negative number is a literal, too.
fn negative(inner: Expr) -> Expr {
    let Expr::Literal(value, metadata) = &inner else {
        return Expr::Negative(Box::new(inner));
    };
    let negated = match value {
        ScalarValue::Int32(Some(value)) => ScalarValue::Int64(Some(-i64::from(*value))),
        ScalarValue::Int64(Some(value)) if *value != i64::MIN => ScalarValue::Int64(Some(-value)),
        ScalarValue::Float64(Some(value)) => ScalarValue::Float64(Some(-value)),
        ScalarValue::Decimal128(Some(value), precision, scale) => {
            ScalarValue::Decimal128(Some(-value), *precision, *scale)
        }
        ScalarValue::DurationMillisecond(Some(value)) => {
            ScalarValue::DurationMillisecond(Some(-value))
        }
        ScalarValue::IntervalYearMonth(Some(value)) => ScalarValue::IntervalYearMonth(Some(-value)),
        _ => return Expr::Negative(Box::new(inner)),
    };
    literal(Expr::Literal(negated, metadata.clone()))
}
