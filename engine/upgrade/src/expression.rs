//! Converts the expressions of job graph version 1 to the current message.

mod messages;
mod values;

use std::sync::LazyLock;

use prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, MessageDescriptor, ReflectMessage as _, Value,
};
use weir_expr::codec::Writer;
use weir_expr::error::{ExprError, Result};
use weir_proto::v1;
use weir_proto::v1::expression_node::{self as node, Binary, Kind, Unary};

use self::messages::{Node, NodeKind};

/// For reading and writing job graphs by reflection.
pub static JOB_GRAPH: LazyLock<Option<MessageDescriptor>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(weir_proto::DESCRIPTORS).ok()?;
    pool.get_message_by_name("weir.v1.JobGraph")
});

/// A malformed expression stays as it is, and fails the job that uses it. The replay of a Raft log must not fail.
pub(crate) fn convert_all(graph: &mut v1::JobGraph) {
    let converted = JOB_GRAPH.clone().and_then(|descriptor| {
        let mut message = DynamicMessage::new(descriptor);
        message.transcode_from(&*graph).ok()?;
        convert_within(&mut message);
        message.transcode_to().ok()
    });
    if let Some(converted) = converted {
        *graph = converted;
    }
}

/// Prost's recursion limit bounds the depth of `message`.
fn convert_within(message: &mut DynamicMessage) {
    if message.descriptor().full_name() == "weir.v1.Expr" {
        if let Some(expr) = converted(message) {
            *message = expr;
        }
        return;
    }
    for (_, value) in message.fields_mut() {
        let items = match value {
            Value::List(items) => items.as_mut_slice(),
            single => std::slice::from_mut(single),
        };
        let inner = items.iter_mut().filter_map(Value::as_message_mut);
        inner.for_each(convert_within);
    }
}

/// `None` if it is malformed or has been converted.
fn converted(message: &DynamicMessage) -> Option<DynamicMessage> {
    let stored: v1::Expr = message.transcode_to().ok()?;
    let mut writer = Writer::default();
    append(&Node::decode(stored.physical).ok()?, &mut writer).ok()?;
    let expr = v1::Expr {
        expression: Some(writer.finish()),
        text: stored.text,
        ..Default::default()
    };
    DynamicMessage::decode(message.descriptor(), expr.encode_to_vec().as_slice()).ok()
}

/// Prost's recursion limit bounds the depth of `node`.
fn append(node: &Node, writer: &mut Writer) -> Result<()> {
    let unknown = || malformed("unknown kind of node");
    let (kind, operands) = describe(node.kind.as_ref().ok_or_else(unknown)?, writer)?;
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
            let kind = Kind::Binary(operator(&binary.operator)?.into());
            (kind, binary.operands.iter().collect())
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
                reads_iso: false,
            });
            (kind, call.arguments.iter().collect())
        }
    })
}

fn operator(name: &str) -> Result<Binary> {
    Ok(match name {
        "And" => Binary::And,
        "Or" => Binary::Or,
        "Eq" => Binary::Equal,
        "NotEq" => Binary::NotEqual,
        "Lt" => Binary::Less,
        "LtEq" => Binary::LessOrEqual,
        "Gt" => Binary::Greater,
        "GtEq" => Binary::GreaterOrEqual,
        "IsDistinctFrom" => Binary::IsDistinctFrom,
        "IsNotDistinctFrom" => Binary::IsNotDistinctFrom,
        "Plus" => Binary::Plus,
        "Minus" => Binary::Minus,
        "Multiply" => Binary::Multiply,
        "Divide" => Binary::Divide,
        "Modulo" => Binary::Modulo,
        _ => return Err(malformed(format!("unknown operator '{name}'"))),
    })
}

fn malformed(reason: impl std::fmt::Display) -> ExprError {
    ExprError::Decode(reason.to_string())
}
