//! Derives the rows for which a stored expression evaluates a column.
//!
//! The result may include rows that do not need the column, but never omits one that does.

use arrow::datatypes::Field;
use datafusion_common::ScalarValue;
use weir_proto::v1;
use weir_proto::v1::expression_node::{self as node, Binary, Kind, Unary};

use super::writer::Writer;
use super::{MAX_DEPTH, edit, malformed, too_deep};
use crate::error::{ExprError, Result};

/// Conditions repeat parts of the expression, so their size is limited.
const MAX_NODES: usize = 10_000;

/// The rows that need a column.
#[derive(Debug, Clone, PartialEq)]
pub enum Demand {
    /// No row.
    Never,
    /// Every row.
    Always,
    /// The rows for which this condition is TRUE.
    When(v1::Expr),
}

impl Demand {
    /// The rows for which `expr` evaluates `column`.
    ///
    /// # Errors
    /// If the expression is malformed or too large.
    pub fn of(expr: &v1::Expr, column: usize) -> Result<Self> {
        demand(expr, column, 1)
    }

    /// The demand of `filter` itself, and this one for the rows that pass it.
    ///
    /// # Errors
    /// If the expression is malformed or too large.
    pub fn behind(self, filter: &v1::Expr, column: usize) -> Result<Self> {
        let conjuncts = match split(filter)? {
            (Kind::Binary(operator), operands) if operator == i32::from(Binary::And) => operands,
            _ => vec![filter.clone()],
        };
        conjuncts.iter().try_rfold(self, |rest, conjunct| {
            Self::of(conjunct, column)?.or(choose(conjunct, rest, Self::Never)?)
        })
    }

    /// The rows of either demand.
    ///
    /// # Errors
    /// If the condition becomes too large.
    pub fn or(self, other: Self) -> Result<Self> {
        Ok(match (self, other) {
            (Self::Always, _) | (_, Self::Always) => Self::Always,
            (Self::Never, only) | (only, Self::Never) => only,
            (Self::When(left), Self::When(right)) => {
                let (kind, mut operands) = split(&left)?;
                let or = Kind::Binary(Binary::Or.into());
                if kind != or {
                    operands = vec![left];
                }
                operands.push(right);
                Self::When(join(or, &operands)?)
            }
        })
    }

    fn into_condition(self) -> Result<v1::Expr> {
        match self {
            Self::When(condition) => Ok(condition),
            other => literal(&ScalarValue::Boolean(Some(other == Self::Always))),
        }
    }
}

/// `value` where `condition` is TRUE, and any valid value of `field` elsewhere.
///
/// # Errors
/// If an expression is malformed or too large, or a NOT NULL type has no default value.
pub fn only_where(condition: v1::Expr, value: &v1::Expr, field: &Field) -> Result<v1::Expr> {
    let unused = match field.is_nullable() {
        true => ScalarValue::try_from(field.data_type()),
        false => ScalarValue::new_default(field.data_type()),
    };
    let unused = literal(&unused.map_err(malformed)?)?;
    Ok(v1::Expr {
        text: value.text.clone(),
        ..case(&[condition, value.clone(), unused])?
    })
}

fn demand(expr: &v1::Expr, column: usize, depth: usize) -> Result<Demand> {
    if depth > MAX_DEPTH {
        return Err(malformed(too_deep()));
    }
    if !edit::columns_read(expr)?.contains(&column) {
        return Ok(Demand::Never);
    }
    let (kind, operands) = split(expr)?;
    let of = |operand: &v1::Expr| demand(operand, column, depth + 1);
    // Each operand is evaluated unless an earlier one has decided the result.
    let until = |decides: Option<Unary>| {
        operands.iter().try_rfold(Demand::Never, |rest, operand| {
            let decided = match decides {
                Some(test) => join(Kind::Unary(test.into()), std::slice::from_ref(operand))?,
                None => operand.clone(),
            };
            of(operand)?.or(choose(&decided, Demand::Never, rest)?)
        })
    };
    match kind {
        Kind::Column(_) => Ok(Demand::Always),
        Kind::Binary(operator) if operator == i32::from(Binary::And) => until(Some(Unary::Not)),
        Kind::Binary(operator) if operator == i32::from(Binary::Or) => until(None),
        Kind::Call(call) if matches!(call.function.as_str(), "COALESCE" | "IFNULL") => {
            until(Some(Unary::IsNotNull))
        }
        Kind::Case(case) if !case.has_value => {
            let mut branches = operands.chunks(2);
            branches.try_rfold(Demand::Never, |rest, branch| match branch {
                [when, then] => of(when)?.or(choose(when, of(then)?, rest)?),
                [otherwise] => of(otherwise),
                _ => Ok(rest),
            })
        }
        _ => {
            let mut operands = operands.iter();
            operands.try_fold(Demand::Never, |all, operand| all.or(of(operand)?))
        }
    }
}

/// `yes` where `condition` is TRUE, and `no` elsewhere.
fn choose(condition: &v1::Expr, yes: Demand, no: Demand) -> Result<Demand> {
    if yes == no {
        return Ok(yes);
    }
    let operands = [
        condition.clone(),
        yes.into_condition()?,
        no.into_condition()?,
    ];
    case(&operands).map(Demand::When)
}

fn case(operands: &[v1::Expr; 3]) -> Result<v1::Expr> {
    let kind = Kind::Case(node::Case {
        has_value: false,
        has_else: true,
    });
    join(kind, operands)
}

fn literal(value: &ScalarValue) -> Result<v1::Expr> {
    let mut writer = Writer::default();
    let kind = writer.literal(value)?;
    writer.push(kind, 0);
    Ok(edit::finish(writer, String::new()))
}

/// A node over its operands. `kind` must not refer to a type.
fn join(kind: Kind, operands: &[v1::Expr]) -> Result<v1::Expr> {
    let mut writer = Writer::default();
    for operand in operands {
        edit::append(&mut writer, operand, &|_| None)?;
    }
    if writer.len() > MAX_NODES {
        return Err(ExprError::Encode("the expression is too large".to_owned()));
    }
    writer.push(kind, operands.len());
    Ok(edit::finish(writer, String::new()))
}

/// The root of an expression, and its operands.
///
/// # Errors
/// If the expression is malformed.
pub fn split(expr: &v1::Expr) -> Result<(Kind, Vec<v1::Expr>)> {
    let stored = edit::stored(expr)?;
    let root = stored.nodes.split_last();
    let (root, nodes) = root.ok_or_else(|| malformed("an expression has no nodes"))?;
    // Where each subtree that has no parent yet begins.
    let mut starts: Vec<usize> = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let first = starts.len().checked_sub(node.operands as usize);
        let first = first.ok_or_else(|| malformed("a node lacks operands"))?;
        let start = starts.get(first).copied().unwrap_or(index);
        starts.truncate(first);
        starts.push(start);
    }
    let ends = starts.iter().skip(1).copied().chain([nodes.len()]);
    let operands = starts.iter().zip(ends).map(|(start, end)| v1::Expr {
        expression: Some(v1::Expression {
            nodes: nodes[*start..end].to_vec(),
            types: stored.types.clone(),
        }),
        ..v1::Expr::default()
    });
    let kind = root.kind.clone();
    let kind = kind.ok_or_else(|| malformed("unknown kind of node"))?;
    Ok((kind, operands.collect()))
}
