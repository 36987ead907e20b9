//! From the syntax tree of an expression to a typed DataFusion expression over a scope's columns.
//!
//! DataFusion's own `SqlToRel` is not used: its literals, intervals, casts and type rules are not Flink's, and its errors do not say where.
//! What it is good at, typing and compiling an `Expr`, is used after Flink's coercions have been written into the expression.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::ops::ControlFlow;

use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::expr::InList;
use datafusion_expr::{Case, Expr, Like, Operator};
use itertools::Itertools;
use sqlparser::ast::{self, AccessExpr, BinaryOperator, InTarget, Subscript, UnaryOperator};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::types::{is_integer, is_text};

use super::over::Overs;
use super::python::analyze::cast_arguments;
use super::scope::Scope;
use super::select_list::{SelectExpr, SelectValue};
use super::{call, literal};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::as_text;
use crate::rel::expr::{
    self, FIELD_ACCESS, STEPS_PER_NODE, binary, coerce_unmetered, column, literal_expr,
    spend_on_typing, text,
};
use crate::rel::inputs::{all_inputs, input_ref};
use crate::rel::python::Callee;
use crate::rel::{aggregate, expr_schema, fold};
use crate::{budget, types, visit};

/// Turns the expressions of one clause into DataFusion's.
pub(super) struct Analyzer<'a> {
    pub context: &'a PlanContext<'a>,
    pub scope: &'a Scope,
    /// Calls of aggregate functions found so far, where the clause may have them. A call stands in the expression as the column
    /// after the scope's columns and the calls before it.
    pub aggregates: Option<&'a mut Vec<AggregateCall>>,
    /// Whether the input of those aggregates has updates.
    pub has_updates: bool,
    /// Calls with OVER found so far, where the clause may have them.
    pub overs: Option<&'a mut Overs>,
    /// Name of the clause, for errors: "WHERE".
    pub clause: &'static str,
    schema: DFSchema,
}

/// A call of an aggregate function over expressions on the scope.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct AggregateCall {
    /// Set when the call is collected. It comes first, so that most comparisons end here.
    pub digest: u64,
    pub function: &'static str,
    pub arguments: Vec<Expr>,
    pub distinct: bool,
    pub filter: Option<Expr>,
    /// Types of the arguments.
    pub argument_types: Vec<LogicalField>,
    pub python: Option<Callee>,
}

impl AggregateCall {
    /// A call of a built-in function.
    pub fn new(
        function: &'static str,
        mut arguments: Vec<(Expr, LogicalField)>,
        distinct: bool,
        filter: Option<Expr>,
    ) -> Self {
        // COUNT of what is never NULL counts rows.
        if function == "COUNT" && !distinct && arguments.iter().all(|(_, field)| !field.nullable) {
            arguments.clear();
        }
        let (arguments, argument_types) = arguments.into_iter().unzip();
        // Repetitions do not change an extreme value, so it needs no set of the values.
        let distinct = distinct && !matches!(function, "MIN" | "MAX");
        Self {
            digest: 0,
            function,
            arguments,
            distinct,
            filter,
            argument_types,
            python: None,
        }
    }

    /// See [`aggregate::result_type`].
    pub fn result_type(&self, may_be_empty: bool) -> Result<LogicalField> {
        match &self.python {
            Some(callee) if self.function == weir_dataflow::agg::PYTHON => {
                Ok(callee.function.result.clone())
            }
            _ => aggregate::result_type(self.function, &self.argument_types, may_be_empty),
        }
    }
}

/// A hash that makes the search for an equal call independent of the size of its expressions.
pub(super) fn digest(parts: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(parts)
}

impl<'a> Analyzer<'a> {
    /// For a clause that has no aggregates.
    pub fn new(
        context: &'a PlanContext<'a>,
        scope: &'a Scope,
        clause: &'static str,
    ) -> Result<Self> {
        Ok(Self {
            context,
            scope,
            aggregates: None,
            has_updates: false,
            overs: None,
            clause,
            schema: expr_schema(&scope.row_in_sight())?,
        })
    }

    /// The expression with Flink's coercions, and its type.
    pub fn typed(&mut self, expr: &ast::Expr) -> Result<(Expr, LogicalField)> {
        let raw = self.raw(expr)?;
        coerce(self.context, raw, &self.schema).map_err(|error| self.locate(expr, error))
    }

    /// A raw expression over the scope with Flink's coercions, and its type.
    pub fn coerced(&self, raw: Expr) -> Result<(Expr, LogicalField)> {
        coerce(self.context, raw, &self.schema)
    }

    /// A condition: like [`Self::typed`], and BOOLEAN.
    pub fn condition(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let (typed, field) = self.typed(expr)?;
        check_condition(self.clause, &field).map_err(|error| error.at(expr))?;
        Ok(typed)
    }

    /// Puts the place of the smallest part that can't be typed into an error.
    pub fn locate(&self, expr: &ast::Expr, error: SqlError) -> SqlError {
        // Operands come first, so the innermost part fails first.
        let innermost = visit::expressions_mut(&mut expr.clone(), |part| {
            if let Err(exhausted) = budget::spend(self.scope.columns.len()) {
                return ControlFlow::Break(exhausted);
            }
            let (mut ignored, mut overs) = (Vec::new(), Overs::default());
            let raw = Analyzer::new(self.context, self.scope, "").and_then(|mut analyzer| {
                (analyzer.aggregates, analyzer.overs) = (Some(&mut ignored), Some(&mut overs));
                analyzer.raw(part)
            });
            match raw.map(|raw| self.coerced(raw)) {
                Ok(Err(error)) => ControlFlow::Break(error.at(part)),
                _ => ControlFlow::Continue(()),
            }
        });
        match innermost {
            ControlFlow::Break(found) if found.message == error.message => found,
            _ => error.at(expr),
        }
    }

    /// The expression as written, not yet coerced.
    pub fn raw(&mut self, expr: &ast::Expr) -> Result<Expr> {
        use ast::Expr as E;
        budget::spend(STEPS_PER_NODE)?;
        Ok(match expr {
            E::Identifier(name) => self.name(std::slice::from_ref(name), expr)?,
            E::CompoundIdentifier(names) => self.name(names, expr)?,
            E::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain)?,
            E::Nested(inner) => self.raw(inner)?,
            E::Value(value) => literal::plain(&value.value).map_err(|error| error.at(expr))?,
            E::TypedString(typed) => typed_literal(typed, expr)?,
            E::Interval(interval) => {
                literal_expr(literal::interval(interval).map_err(|error| error.at(expr))?)
            }
            E::BinaryOp { left, op, right } => self.binary(left, op, right, expr)?,
            E::UnaryOp { op, expr: operand } => self.unary(op, operand, expr)?,
            E::Case {
                operand,
                conditions,
                else_result,
                ..
            } => self.case(operand.as_deref(), conditions, else_result.as_deref())?,
            E::In {
                expr: operand,
                target: InTarget::List(list),
                negated,
                ..
            } => {
                let list = list.iter().map(|item| self.raw(item)).try_collect()?;
                Expr::InList(InList::new(Box::new(self.raw(operand)?), list, *negated))
            }
            E::Between {
                expr: operand,
                negated,
                low,
                high,
            } => self.between(operand, *negated, low, high)?,
            E::Cast {
                kind,
                expr: operand,
                data_type,
                ..
            } => self.cast(kind, operand, data_type, expr)?,
            E::Like {
                negated,
                any: false,
                expr: operand,
                pattern,
                escape_char,
            } => Expr::Like(Like::new(
                *negated,
                Box::new(self.raw(operand)?),
                Box::new(self.raw(pattern)?),
                escape(escape_char.as_deref()).map_err(|error| error.at(expr))?,
                false,
            )),
            _ => return self.predicate(expr),
        })
    }

    /// Both ends belong to it.
    fn between(
        &mut self,
        operand: &ast::Expr,
        negated: bool,
        low: &ast::Expr,
        high: &ast::Expr,
    ) -> Result<Expr> {
        let operand = self.raw(operand)?;
        spend_on_typing(&operand)?;
        let (low, high) = (self.raw(low)?, self.raw(high)?);
        Ok(if negated {
            operand.clone().lt(low).or(operand.gt(high))
        } else {
            operand.clone().gt_eq(low).and(operand.lt_eq(high))
        })
    }

    /// IS ..., and what has a function behind it.
    fn predicate(&mut self, expr: &ast::Expr) -> Result<Expr> {
        use ast::Expr as E;
        let mut subqueries = self.scope.subqueries.iter();
        Ok(match expr {
            E::IsNull(operand) => Expr::IsNull(self.boxed(operand)?),
            E::IsNotNull(operand) => Expr::IsNotNull(self.boxed(operand)?),
            E::IsTrue(operand) => Expr::IsTrue(self.boxed(operand)?),
            E::IsNotTrue(operand) => Expr::IsNotTrue(self.boxed(operand)?),
            E::IsFalse(operand) => Expr::IsFalse(self.boxed(operand)?),
            E::IsNotFalse(operand) => Expr::IsNotFalse(self.boxed(operand)?),
            E::IsUnknown(operand) => Expr::IsUnknown(self.boxed(operand)?),
            E::IsNotUnknown(operand) => Expr::IsNotUnknown(self.boxed(operand)?),
            E::IsDistinctFrom(left, right) => {
                binary(self.raw(left)?, Operator::IsDistinctFrom, self.raw(right)?)
            }
            E::IsNotDistinctFrom(left, right) => {
                let (left, right) = (self.raw(left)?, self.raw(right)?);
                binary(left, Operator::IsNotDistinctFrom, right)
            }
            E::In {
                target: InTarget::Subquery(_),
                ..
            }
            | E::Exists { .. }
            | E::Subquery(_)
            | E::AnyOp { .. }
            | E::AllOp { .. }
                if let Some((_, value)) = subqueries.find(|(known, _)| known == expr) =>
            {
                value.clone()
            }
            E::In {
                target: InTarget::Subquery(_),
                ..
            } => return Err(SqlError::unsupported("IN (SELECT ...)").at(expr)),
            E::Exists { .. } => return Err(SqlError::unsupported("EXISTS").at(expr)),
            E::Subquery(_) => {
                return Err(SqlError::unsupported("a scalar subquery in this position").at(expr));
            }
            E::GroupingSets(_) => return Err(SqlError::unsupported("GROUPING SETS").at(expr)),
            E::Cube(_) => return Err(SqlError::unsupported("CUBE").at(expr)),
            E::Rollup(_) => return Err(SqlError::unsupported("ROLLUP").at(expr)),
            _ => return call::special_form(self, expr),
        })
    }

    fn boxed(&mut self, expr: &ast::Expr) -> Result<Box<Expr>> {
        Ok(Box::new(self.raw(expr)?))
    }

    /// A column, a field of a ROW column, or one of the functions that are written like a name (CURRENT_TIMESTAMP).
    fn name(&mut self, names: &[ast::Ident], expr: &ast::Expr) -> Result<Expr> {
        match self.scope.resolve_in_sight(names) {
            Ok((index, fields)) => {
                let mut value = input_ref(index);
                for field in fields {
                    value = self
                        .field(value, &field.value)
                        .map_err(|e| e.at_location(field.span.start))?;
                }
                Ok(value)
            }
            Err(error) => match names {
                [name] if name.quote_style.is_none() => call::nullary(&name.value).ok_or(error),
                _ => Err(error.at(expr)),
            },
        }
    }

    /// The type of a raw expression, which may contain the aggregates that were collected so far.
    fn type_of_raw(&self, value: &Expr) -> Result<LogicalField> {
        let width = self.scope.columns.len();
        let calls = self.aggregates.as_deref().map_or(&[][..], Vec::as_slice);
        if calls.is_empty() || all_inputs(value, |index| index < width) {
            return Ok(coerce(self.context, value.clone(), &self.schema)?.1);
        }
        let mut row = self.scope.row();
        for call in calls {
            let field = call.result_type(true)?;
            row.push(column(call.function, field));
        }
        Ok(coerce(self.context, value.clone(), &expr_schema(&row)?)?.1)
    }

    /// `value.field`
    fn field(&self, value: Expr, name: &str) -> Result<Expr> {
        let field = self.type_of_raw(&value)?;
        let LogicalType::Row(fields) = &field.logical_type else {
            return Err(SqlError::new(format!(
                "{} has no field '{name}'",
                field.logical_type
            )));
        };
        if !fields.iter().any(|(known, _)| known == name) {
            let known = fields.iter().map(|(known, _)| known.as_str());
            return Err(
                SqlError::unknown_name(format!("unknown field '{name}'")).did_you_mean(name, known)
            );
        }
        expr::scalar(FIELD_ACCESS, vec![value, text(name)])
    }

    /// `value[1]`, `value['key']`, `value.field`
    fn access(&mut self, root: &ast::Expr, chain: &[AccessExpr]) -> Result<Expr> {
        let (mut value, chain) = match name_in_front(root, chain) {
            Some(names) => (self.name(&names, root)?, &chain[names.len() - 1..]),
            None => (self.raw(root)?, chain),
        };
        for access in chain {
            value = match access {
                AccessExpr::Dot(ast::Expr::Identifier(name)) => self
                    .field(value, &name.value)
                    .map_err(|e| e.at_name(name))?,
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    let index = self.raw(index)?;
                    self.item(value, index).map_err(|e| e.at(root))?
                }
                other => {
                    return Err(SqlError::unsupported(format!(
                        "the field or element access {other}"
                    ))
                    .at(root));
                }
            };
        }
        Ok(value)
    }

    /// An element of an array, the value of a map's key, or a field of a row by its name.
    fn item(&self, value: Expr, index: Expr) -> Result<Expr> {
        let field = self.type_of_raw(&value)?;
        match (&field.logical_type, &index) {
            (LogicalType::Row(_), Expr::Literal(ScalarValue::Utf8(Some(name)), _)) => {
                self.field(value, name)
            }
            (LogicalType::Row(fields), Expr::Literal(ScalarValue::Int32(Some(place)), _)) => {
                let place = usize::try_from(place - 1).ok();
                match place.and_then(|place| fields.get(place)) {
                    Some((name, _)) => self.field(value, name),
                    None => Err(SqlError::new(format!(
                        "ROW index out of range: it must be between 1 and {}",
                        fields.len()
                    ))),
                }
            }
            (LogicalType::Variant, _) => {
                let function = match self.type_of_raw(&index)?.logical_type {
                    name if is_text(&name) => "__variant_field",
                    number if is_integer(&number) => "__variant_element",
                    other => {
                        return Err(SqlError::new(format!(
                            "the index of a VARIANT must be a string or an integer, not {other}"
                        )));
                    }
                };
                expr::scalar(function, vec![value, index])
            }
            _ => expr::scalar("ITEM", vec![value, index]),
        }
    }

    /// `(a, b) OVERLAPS (c, d)`: the second of a pair is its other end, or how far that is.
    fn overlaps(&mut self, left: &ast::Expr, right: &ast::Expr, whole: &ast::Expr) -> Result<Expr> {
        let (first_low, first_high) = self.period(left, whole)?;
        let (second_low, second_high) = self.period(right, whole)?;
        let reaches = binary(first_high, Operator::GtEq, second_low);
        let starts = binary(second_high, Operator::GtEq, first_low);
        Ok(binary(reaches, Operator::And, starts))
    }

    fn period(&mut self, pair: &ast::Expr, whole: &ast::Expr) -> Result<(Expr, Expr)> {
        let ast::Expr::Tuple(ends) = pair else {
            return Err(unsupported(whole));
        };
        let [start, end] = ends.as_slice() else {
            return Err(
                SqlError::new("OVERLAPS requires a (start, end) pair on each side").at(pair),
            );
        };
        let (start, mut end) = (self.raw(start)?, self.raw(end)?);
        spend_on_typing(&start)?;
        let (_, field) =
            coerce(self.context, end.clone(), &self.schema).map_err(|error| error.at(pair))?;
        let interval = [LogicalType::IntervalDayTime, LogicalType::IntervalYearMonth];
        if interval.contains(&field.logical_type) {
            end = binary(start.clone(), Operator::Plus, end);
        }
        let low = expr::scalar("LEAST", vec![start.clone(), end.clone()])?;
        Ok((low, expr::scalar("GREATEST", vec![start, end])?))
    }

    fn binary(
        &mut self,
        left: &ast::Expr,
        op: &BinaryOperator,
        right: &ast::Expr,
        whole: &ast::Expr,
    ) -> Result<Expr> {
        if *op == BinaryOperator::Overlaps {
            return self.overlaps(left, right, whole);
        }
        let op = match op {
            BinaryOperator::Plus => Operator::Plus,
            BinaryOperator::Minus => Operator::Minus,
            BinaryOperator::Multiply => Operator::Multiply,
            BinaryOperator::Divide => Operator::Divide,
            BinaryOperator::Modulo => Operator::Modulo,
            BinaryOperator::StringConcat => Operator::StringConcat,
            BinaryOperator::Gt => Operator::Gt,
            BinaryOperator::Lt => Operator::Lt,
            BinaryOperator::GtEq => Operator::GtEq,
            BinaryOperator::LtEq => Operator::LtEq,
            BinaryOperator::Eq => Operator::Eq,
            BinaryOperator::NotEq => Operator::NotEq,
            BinaryOperator::And => Operator::And,
            BinaryOperator::Or => Operator::Or,
            other => {
                return Err(SqlError::unsupported(format!("the operator {other}")).at(whole));
            }
        };
        Ok(binary(self.raw(left)?, op, self.raw(right)?))
    }

    fn unary(
        &mut self,
        op: &UnaryOperator,
        operand: &ast::Expr,
        whole: &ast::Expr,
    ) -> Result<Expr> {
        match op {
            UnaryOperator::Plus => self.raw(operand),
            UnaryOperator::Not => Ok(Expr::Not(self.boxed(operand)?)),
            UnaryOperator::Minus => {
                // -2147483648 is an INT although 2147483648 is none.
                if let ast::Expr::Value(value) = operand
                    && let ast::Value::Number(digits, long) = &value.value
                {
                    let negative = ast::Value::Number(format!("-{digits}"), *long);
                    if let Ok(value) = literal::value(&negative) {
                        return Ok(literal_expr(value));
                    }
                }
                Ok(Expr::Negative(self.boxed(operand)?))
            }
            other => Err(SqlError::unsupported(format!("the operator {other}")).at(whole)),
        }
    }

    /// `CASE x WHEN a` is `CASE WHEN x = a`.
    fn case(
        &mut self,
        operand: Option<&ast::Expr>,
        conditions: &[ast::CaseWhen],
        else_result: Option<&ast::Expr>,
    ) -> Result<Expr> {
        let mut branches = Vec::with_capacity(conditions.len());
        for branch in conditions {
            let mut condition = self.raw(&branch.condition)?;
            if let Some(operand) = operand {
                condition = self.raw(operand)?.eq(condition);
            }
            branches.push((Box::new(condition), self.boxed(&branch.result)?));
        }
        let otherwise = else_result.map(|result| self.boxed(result)).transpose()?;
        Ok(Expr::Case(Case::new(None, branches, otherwise)))
    }

    fn cast(
        &mut self,
        kind: &ast::CastKind,
        operand: &ast::Expr,
        data_type: &ast::DataType,
        whole: &ast::Expr,
    ) -> Result<Expr> {
        let target = types::from_ast(data_type).map_err(|error| error.at(whole))?;
        let value = self.boxed(operand)?;
        let field = std::sync::Arc::new(LogicalField::nullable(target).to_field("cast"));
        Ok(match kind {
            ast::CastKind::Cast => {
                let cast = Expr::Cast(datafusion_expr::Cast::new_from_field(value, field));
                // The parser gives the value of a property in this form.
                if let ast::Expr::Value(literal) = operand
                    && matches!(literal.value, ast::Value::NationalStringLiteral(_))
                    && let Ok((coerced, _)) = self.coerced(cast.clone())
                    && let Err(error) = fold::evaluate(&coerced)
                {
                    return Err(
                        SqlError::new(format!("invalid value of a property: {error}")).at(operand),
                    );
                }
                cast
            }
            ast::CastKind::TryCast => {
                Expr::TryCast(datafusion_expr::TryCast::new_from_field(value, field))
            }
            _ => {
                return Err(SqlError::new("this cast syntax is not part of Flink SQL")
                    .at(whole)
                    .hint("use CAST(value AS TYPE)"));
            }
        })
    }

    pub fn raw_items(&mut self, items: &[SelectExpr]) -> Result<Vec<Expr>> {
        let raw = |item: &SelectExpr| match &item.expr {
            SelectValue::Column(index) => Ok(input_ref(*index)),
            SelectValue::Written(written) => self.raw(written),
        };
        items.iter().map(raw).collect()
    }
}

/// DATE '2020-01-31'
fn typed_literal(typed: &ast::TypedString, expr: &ast::Expr) -> Result<Expr> {
    let ast::Value::SingleQuotedString(text) = &typed.value.value else {
        return Err(unsupported(expr));
    };
    types::from_ast(&typed.data_type)
        .and_then(|data_type| literal::typed(&data_type, text))
        .map_err(|error| error.at(expr))
}

/// An error that names a form of expression which is not built.
pub(super) fn unsupported(expr: &ast::Expr) -> SqlError {
    SqlError::unsupported(format!("the expression {expr}")).at(expr)
}

/// The `t.tags` of `t.tags[1]`, which sqlparser has as accesses to a column `t`.
pub(super) fn name_in_front(root: &ast::Expr, chain: &[AccessExpr]) -> Option<Vec<ast::Ident>> {
    let ast::Expr::Identifier(first) = root else {
        return None;
    };
    let behind = chain.iter().map_while(|access| match access {
        AccessExpr::Dot(ast::Expr::Identifier(name)) => Some(name.clone()),
        _ => None,
    });
    let names: Vec<_> = std::iter::once(first.clone()).chain(behind).collect();
    (names.len() > 1).then_some(names)
}

pub(super) fn escape(escape: Option<&ast::Expr>) -> Result<Option<char>> {
    let Some(written) = escape else {
        return Ok(None);
    };
    let character = as_text(written).and_then(|text| text.parse().ok());
    let invalid = || SqlError::new(format!("ESCAPE takes one character, not {written}"));
    character.map(Some).ok_or_else(invalid)
}

/// WHERE, HAVING, ON and FILTER take a BOOLEAN.
pub(super) fn check_condition(clause: &str, field: &LogicalField) -> Result<()> {
    match field.logical_type {
        LogicalType::Boolean | LogicalType::Null => Ok(()),
        _ => Err(SqlError::new(format!(
            "the {clause} condition must be BOOLEAN, not {}",
            field.logical_type
        ))),
    }
}

/// Resolves the calls of user-defined functions, writes Flink's implicit casts into an expression, and finds its type.
pub(super) fn coerce(
    context: &PlanContext<'_>,
    expr: Expr,
    schema: &DFSchema,
) -> Result<(Expr, LogicalField)> {
    spend_on_typing(&expr)?;
    coerce_unmetered(context, cast_arguments(context, expr, schema)?, schema)
}

/// The position of an item, which is appended unless an equal one is there.
pub(super) fn index_of<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    let known = items.iter().position(|known| *known == item);
    known.unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}
