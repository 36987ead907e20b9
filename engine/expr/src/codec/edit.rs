//! Changes stored expressions without decoding them.

use std::collections::BTreeSet;

use arrow::datatypes::{DataType, Field};
use datafusion_common::ScalarValue;
use weir_proto::v1;
use weir_proto::v1::expression_node::{self as node, Binary, Kind};

use super::writer::Writer;
use super::{malformed, reader};
use crate::error::{ExprError, Result};
use crate::functions::attempt::POSTPONED;

/// Repeated substitution can grow an expression exponentially.
const SUBSTITUTED_NODES: usize = 10_000;

/// A reference to an input column.
pub fn column(index: usize, name: &str) -> v1::Expr {
    let mut writer = Writer::default();
    let (index, name) = (index as u32, name.to_owned());
    let text = name.clone();
    writer.push(Kind::Column(node::Column { index, name }), 0);
    finish(writer, text)
}

/// The index of the input column, if the expression is nothing but a reference to it.
pub fn as_column(expr: &v1::Expr) -> Option<u32> {
    match stored(expr).ok()?.nodes.as_array::<1>()?[0].kind.as_ref()? {
        Kind::Column(column) => Some(column.index),
        _ => None,
    }
}

/// The column `value`, but an error for a row that has a message in the column `message`. Conditions guard it like any call that can fail.
pub fn unless_failed(value: usize, field: &Field, message: usize) -> v1::Expr {
    let mut writer = Writer::default();
    for index in [value as u32, message as u32] {
        let name = field.name().clone();
        writer.push(Kind::Column(node::Column { index, name }), 0);
    }
    let call = node::Call {
        function: POSTPONED.to_owned(),
        r#type: writer.type_index(field.data_type()),
        nullable: true,
        reads_iso: false,
    };
    writer.push(Kind::Call(call), 2);
    finish(writer, field.name().clone())
}

/// A NULL without a type.
///
/// # Errors
/// Never in practice: every NULL can be stored.
pub fn null() -> Result<v1::Expr> {
    let mut writer = Writer::default();
    let kind = writer.literal(&ScalarValue::Null)?;
    writer.push(kind, 0);
    Ok(finish(writer, "NULL".to_owned()))
}

/// `left AND right`
///
/// # Errors
/// If an operand is malformed.
pub fn and(left: &v1::Expr, right: &v1::Expr) -> Result<v1::Expr> {
    let mut writer = Writer::default();
    append(&mut writer, left, &|_| None)?;
    append(&mut writer, right, &|_| None)?;
    writer.push(Kind::Binary(Binary::And.into()), 2);
    Ok(finish(writer, format!("{} AND {}", left.text, right.text)))
}

/// The input columns that an expression reads.
///
/// # Errors
/// If it is malformed.
pub fn columns_read(expr: &v1::Expr) -> Result<BTreeSet<usize>> {
    let stored = stored(expr)?;
    let columns = stored.nodes.iter().filter_map(|node| match &node.kind {
        Some(Kind::Column(column)) => Some(column.index as usize),
        _ => None,
    });
    Ok(columns.collect())
}

/// Replaces the columns for which `replacement` gives an expression.
///
/// # Errors
/// If an expression is malformed, or the result would be very large.
pub fn substitute<'a>(
    expr: &v1::Expr,
    replacement: &dyn Fn(usize) -> Option<&'a v1::Expr>,
) -> Result<v1::Expr> {
    let mut writer = Writer::default();
    append(&mut writer, expr, replacement)?;
    Ok(finish(writer, expr.text.clone()))
}

/// A number in another width.
///
/// # Errors
/// If the expression is malformed.
pub fn cast(number: &v1::Expr, to: &DataType) -> Result<v1::Expr> {
    let mut writer = Writer::default();
    append(&mut writer, number, &|_| None)?;
    push_cast(&mut writer, to);
    Ok(finish(writer, number.text.clone()))
}

/// Applies [`cast`] to the columns for which `target` gives a type.
///
/// # Errors
/// If the expression is malformed.
pub fn cast_columns(
    expr: &v1::Expr,
    target: impl Fn(usize) -> Option<DataType>,
) -> Result<v1::Expr> {
    let stored = stored(expr)?;
    let mut writer = Writer::with_types(&reader::types(stored)?);
    for node in &stored.nodes {
        let kind = node.kind.clone();
        let kind = kind.ok_or_else(|| malformed("unknown kind of node"))?;
        let to = match &kind {
            Kind::Column(column) => target(column.index as usize),
            _ => None,
        };
        writer.push(kind, node.operands as usize);
        if let Some(to) = to {
            push_cast(&mut writer, &to);
        }
    }
    Ok(finish(writer, expr.text.clone()))
}

fn push_cast(writer: &mut Writer, to: &DataType) {
    let r#type = writer.type_index(to);
    writer.push(Kind::Cast(node::Cast { r#type }), 1);
}

pub(super) fn append<'a>(
    writer: &mut Writer,
    expr: &v1::Expr,
    replacement: &dyn Fn(usize) -> Option<&'a v1::Expr>,
) -> Result<()> {
    let stored = stored(expr)?;
    let types = reader::types(stored)?;
    for node in &stored.nodes {
        let kind = node.kind.clone();
        let mut kind = kind.ok_or_else(|| malformed("unknown kind of node"))?;
        match &mut kind {
            Kind::Column(column) => {
                if let Some(replacement) = replacement(column.index as usize) {
                    append(writer, replacement, &|_| None)?;
                    if writer.len() > SUBSTITUTED_NODES {
                        return Err(ExprError::Encode("the expression is too large".to_owned()));
                    }
                    continue;
                }
            }
            Kind::Literal(node::Literal { r#type, .. })
            | Kind::Cast(node::Cast { r#type })
            | Kind::Call(node::Call { r#type, .. }) => {
                let field = types.get(*r#type as usize);
                let field = field.ok_or_else(|| malformed("unknown type"))?;
                *r#type = writer.type_index(field.data_type());
            }
            _ => {}
        }
        writer.push(kind, node.operands as usize);
    }
    Ok(())
}

pub(super) fn stored(expr: &v1::Expr) -> Result<&v1::Expression> {
    let unreadable = || malformed(format!("'{}' has no readable encoding", expr.text));
    expr.expression.as_ref().ok_or_else(unreadable)
}

pub(super) fn finish(writer: Writer, text: String) -> v1::Expr {
    v1::Expr {
        expression: Some(writer.finish()),
        text,
        ..v1::Expr::default()
    }
}
