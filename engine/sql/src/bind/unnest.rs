//! UNNEST(collection) in FROM: a row for each element of a column of the relations in front of it, or of a collection that is written there.

pub(super) mod select;

use datafusion_expr::Expr;
use sqlparser::ast::{FunctionArg, FunctionArgExpr, TableFactor};
use weir_dataflow::types::{LogicalField, LogicalType};

use super::call;
use super::expr::Analyzer;
use super::scope::{Scope, name_columns};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::column_aliases;
use crate::rel::expr::{column, conjunction, is_true};
use crate::rel::inputs::{as_input_ref, input_ref, replace_inputs};
use crate::rel::{Column, Rel, RelOp, RelRef, Unnest, constant, extended, filter_by};

/// An UNNEST that is not yet applied to what stands in front of it.
pub(super) struct Unnested {
    collection: Expr,
    field: LogicalField,
    /// Of the elements, then the ordinality.
    columns: Vec<Column>,
    with_ordinality: bool,
}

/// Reads UNNEST(...) behind relations with these names; `None` if the factor is something else.
pub(super) fn unnest(
    context: &PlanContext<'_>,
    factor: &TableFactor,
    left: &Scope,
) -> Option<Result<(Unnested, Scope)>> {
    match factor {
        TableFactor::Table {
            name,
            args: Some(_),
            ..
        } if name.to_string().eq_ignore_ascii_case("UNNEST") => Some(read(context, factor, left)),
        TableFactor::UNNEST { .. } => Some(read(context, factor, left)),
        _ => None,
    }
}

/// UNNEST(...) with nothing in front of it; `None` if the factor is something else.
pub(super) fn alone(
    context: &PlanContext<'_>,
    factor: &TableFactor,
) -> Option<Result<(RelRef, Scope)>> {
    let unnested = unnest(context, factor, &Scope::default())?;
    Some(unnested.and_then(|(unnested, scope)| {
        let rel = apply(constant::one_row(), unnested, false, Vec::new())?;
        let kept = rel.columns.len() - scope.columns.len()..rel.columns.len();
        Ok((Rel::select(rel, kept), scope))
    }))
}

/// The error of a factor, in other words if it is an UNNEST of what only the query around a subquery has.
pub(super) fn explained(
    context: &PlanContext<'_>,
    factor: &TableFactor,
    outer: Option<&Scope>,
    error: SqlError,
) -> SqlError {
    match outer.and_then(|outer| unnest(context, factor, outer)) {
        Some(Ok(_)) => SqlError::unsupported("UNNEST of an outer query's column in a subquery")
            .at(factor)
            .hint("use ARRAY_CONTAINS or CARDINALITY, or join with UNNEST(...)"),
        _ => error,
    }
}

fn read(
    context: &PlanContext<'_>,
    factor: &TableFactor,
    left: &Scope,
) -> Result<(Unnested, Scope)> {
    let (collection, alias, with_ordinality) = match factor {
        TableFactor::Table {
            args: Some(arguments),
            alias,
            with_ordinality,
            ..
        } if let [FunctionArg::Unnamed(FunctionArgExpr::Expr(only))] = &arguments.args[..] => {
            (only, alias, *with_ordinality)
        }
        TableFactor::UNNEST {
            alias,
            array_exprs,
            with_ordinality,
            ..
        } if let [only] = &array_exprs[..] => (only, alias, *with_ordinality),
        _ => return Err(SqlError::new("UNNEST requires exactly one argument").at(factor)),
    };
    let (expr, field) = Analyzer::new(context, left, "UNNEST")?.typed(collection)?;
    let mut columns = element_columns(&field.logical_type).ok_or_else(|| {
        SqlError::new(format!(
            "UNNEST takes an ARRAY, MAP or MULTISET, not {}",
            field.logical_type
        ))
        .at(collection)
    })?;
    // As Calcite has it, the only column is named like the table.
    if let ([only], Some(alias)) = (columns.as_mut_slice(), alias)
        && alias.columns.is_empty()
    {
        only.name = alias.name.value.clone();
    }
    if with_ordinality {
        columns.push(ordinality());
    }
    name_columns(
        &mut columns,
        &column_aliases(alias.as_ref()),
        "UNNEST returns",
    )
    .map_err(|error| error.at(factor))?;
    let qualifier = alias.as_ref().map(|alias| alias.name.value.as_str());
    let scope = Scope::of_relation(qualifier, &columns);
    let unnested = Unnested {
        collection: expr,
        field,
        columns,
        with_ordinality,
    };
    Ok((unnested, scope))
}

fn ordinality() -> Column {
    let number = LogicalField::not_null(LogicalType::Int);
    column("ORDINALITY", number)
}

/// The columns of one element.
fn element_columns(collection: &LogicalType) -> Option<Vec<Column>> {
    Some(match collection {
        LogicalType::Array(element) | LogicalType::Multiset(element) => {
            match &element.logical_type {
                LogicalType::Row(fields) => fields
                    .iter()
                    .map(|(name, field)| {
                        let mut field = field.clone();
                        field.nullable |= element.nullable;
                        column(name, field)
                    })
                    .collect(),
                _ => vec![column("EXPR$0", element.as_ref().clone())],
            }
        }
        LogicalType::Map(key, value) => vec![
            column("KEY", key.as_ref().clone()),
            column("VALUE", value.as_ref().clone()),
        ],
        _ => return None,
    })
}

/// Each row of `left` with each element that meets the conditions. `outer`: a row without such an element stays, with NULL.
pub(super) fn apply(
    left: RelRef,
    unnested: Unnested,
    outer: bool,
    conditions: Vec<Expr>,
) -> Result<RelRef> {
    if !outer {
        return Ok(filter_by(expand(left, unnested, false, None), conditions));
    }
    let condition = conjunction(conditions.into_iter().filter(|part| !is_true(part)));
    if condition.as_ref().is_some_and(call::reads_watermark) {
        return Err(SqlError::unsupported(
            "CURRENT_WATERMARK in the condition of a join",
        ));
    }
    Ok(expand(left, unnested, true, condition))
}

fn expand(left: RelRef, unnested: Unnested, outer: bool, condition: Option<Expr>) -> RelRef {
    let width = left.columns.len();
    let place = as_input_ref(&unnested.collection);
    let (input, collection) = match place {
        Some(place) => (left, place),
        None => {
            let column = column("$collection", unnested.field);
            (extended(left, vec![(unnested.collection, column)]), width)
        }
    };
    let mut columns = input.columns.clone();
    columns.extend(unnested.columns.into_iter().map(|mut column| {
        column.field.nullable |= outer;
        column
    }));
    let all = columns.len();
    let added = input.columns.len() - width;
    let moved = |index| input_ref(if index < width { index } else { index + added });
    let window = input.window;
    let unnest = Unnest {
        input,
        collection,
        outer,
        condition: condition.map(|condition| replace_inputs(&condition, moved)),
        with_ordinality: unnested.with_ordinality,
    };
    let rel = Rel::new(RelOp::Unnest(unnest), columns, window);
    if place.is_some() {
        return rel;
    }
    // The computed collection goes away again.
    Rel::select(rel, (0..all).filter(|index| *index != width))
}
