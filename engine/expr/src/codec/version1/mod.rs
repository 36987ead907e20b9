//! Converts an expression of job graph version 1 to the current message.

mod messages;
mod values;

use prost::Message;
use weir_proto::v1::Expression;
use weir_proto::v1::expression_node::{self as node, Kind, Unary};

use self::messages::{Node, NodeKind};
use super::writer::Writer;
use super::{malformed, operators};
use crate::error::Result;

pub(super) fn upgrade(bytes: &[u8]) -> Result<Expression> {
    let mut writer = Writer::default();
    append(&Node::decode(bytes).map_err(malformed)?, &mut writer)?;
    Ok(writer.finish())
}

/// Prost's recursion limit bounds the depth of `node`.
fn append(node: &Node, writer: &mut Writer) -> Result<()> {
    let kind = node.kind.as_ref();
    let (kind, operands) = describe(
        kind.ok_or_else(|| malformed("unknown kind of node"))?,
        writer,
    )?;
    for operand in &operands {
        append(operand, writer)?;
    }
    writer.push(kind, operands.len());
    Ok(())
}

/// The node and its operands. The reader checks that no operand is missing.
fn describe<'n>(kind: &'n NodeKind, writer: &mut Writer) -> Result<(Kind, Vec<&'n Node>)> {
    let unary = |operator: Unary, stored: &'n messages::Unary| {
        let operand = stored.operand.as_deref().into_iter().collect();
        (Kind::Unary(operator.into()), operand)
    };
    Ok(match kind {
        NodeKind::Column(column) => {
            let (index, name) = (column.index, column.name.clone());
            (Kind::Column(node::Column { index, name }), Vec::new())
        }
        NodeKind::Literal(literal) => (writer.literal(&values::scalar(literal)?)?, Vec::new()),
        NodeKind::Not(stored) => unary(Unary::Not, stored),
        NodeKind::Negate(stored) => unary(Unary::Negate, stored),
        NodeKind::IsNull(stored) => unary(Unary::IsNull, stored),
        NodeKind::IsNotNull(stored) => unary(Unary::IsNotNull, stored),
        NodeKind::Binary(binary) => {
            let unknown = || malformed(format!("unknown operator '{}'", binary.operator));
            let operator = operators::from_version1(&binary.operator).ok_or_else(unknown)?;
            (
                Kind::Binary(operator.into()),
                binary.operands.iter().collect(),
            )
        }
        NodeKind::Case(case) => {
            let (value, otherwise) = (case.value.as_deref(), case.otherwise.as_deref());
            let kind = Kind::Case(node::Case {
                has_value: value.is_some(),
                has_else: otherwise.is_some(),
            });
            let branches = case.branches.iter();
            let branches = branches.flat_map(|branch| [&branch.when, &branch.then]);
            let operands = value.into_iter().chain(branches).chain(otherwise);
            (kind, operands.collect())
        }
        NodeKind::InList(list) => {
            let value = list.value.as_deref();
            let value = value.ok_or_else(|| malformed("IN lacks its value"))?;
            let negated = list.negated;
            let operands = std::iter::once(value).chain(&list.list);
            (Kind::InList(node::InList { negated }), operands.collect())
        }
        NodeKind::Cast(cast) => {
            let r#type = writer.type_index(&values::data_type(&cast.target)?);
            let operand = cast.operand.as_deref().into_iter().collect();
            (Kind::Cast(node::Cast { r#type }), operand)
        }
        NodeKind::Call(call) => {
            let kind = Kind::Call(node::Call {
                function: call.function.clone(),
                r#type: writer.type_index(&values::data_type(&call.result)?),
                nullable: call.nullable,
            });
            (kind, call.arguments.iter().collect())
        }
    })
}
