//! Builds the stored form of an expression.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, Schema};
use datafusion_common::ScalarValue;
use datafusion_physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, Literal,
    NegativeExpr, NotExpr,
};
use datafusion_physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use weir_dataflow::schema::encode_schema;
use weir_proto::v1::expression_node::{self as node, Kind, Unary};
use weir_proto::v1::{Expression, ExpressionNode};

use super::{MAX_DEPTH, literal, operators, too_deep};
use crate::error::{ExprError, Result};

type Expr = Arc<dyn PhysicalExpr>;

/// Collects nodes in postfix order, and the distinct types that they use.
#[derive(Default)]
pub struct Writer {
    nodes: Vec<ExpressionNode>,
    types: Vec<DataType>,
}

impl Writer {
    /// Starts with the types of an expression whose nodes are pushed unchanged.
    pub(super) fn with_types(types: &Fields) -> Self {
        Self {
            nodes: Vec::new(),
            types: Vec::from_iter(types.iter().map(|field| field.data_type().clone())),
        }
    }

    /// Appends a whole expression. `depth` is 1 for the root.
    pub(super) fn expression(&mut self, expr: &Expr, depth: usize) -> Result<()> {
        if depth > MAX_DEPTH {
            return Err(ExprError::Encode(too_deep()));
        }
        let (kind, operands) = self.describe(expr)?;
        for operand in &operands {
            self.expression(operand, depth + 1)?;
        }
        self.push(kind, operands.len());
        Ok(())
    }

    /// Appends a node whose operands are the last `operands` subtrees.
    pub fn push(&mut self, kind: Kind, operands: usize) {
        self.nodes.push(ExpressionNode {
            operands: operands as u32,
            kind: Some(kind),
        });
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// The number by which nodes refer to the type.
    pub fn type_index(&mut self, data_type: &DataType) -> u32 {
        let known = self.types.iter().position(|known| known == data_type);
        known.unwrap_or_else(|| {
            self.types.push(data_type.clone());
            self.types.len() - 1
        }) as u32
    }

    /// The node of a constant, to be pushed.
    pub fn literal(&mut self, value: &ScalarValue) -> Result<Kind> {
        Ok(Kind::Literal(node::Literal {
            r#type: self.type_index(&value.data_type()),
            value: literal::write(value)?,
        }))
    }

    /// The expression whose root is the last node.
    pub fn finish(self) -> Expression {
        let fields = self.types.into_iter().enumerate();
        let fields: Vec<Field> = fields
            .map(|(index, data_type)| Field::new(index.to_string(), data_type, true))
            .collect();
        Expression {
            nodes: self.nodes,
            types: match fields.is_empty() {
                true => Vec::new(),
                false => encode_schema(&Schema::new(fields)),
            },
        }
    }

    /// The node and its operands. Their order is part of the format, so it does not rely on
    /// DataFusion's `children`.
    fn describe<'e>(&mut self, expr: &'e Expr) -> Result<(Kind, Vec<&'e Expr>)> {
        let unary = |operator: Unary, operand| (Kind::Unary(operator.into()), vec![operand]);
        let unsupported = || ExprError::Encode(format!("unsupported expression {expr}"));
        Ok(if let Some(column) = expr.downcast_ref::<Column>() {
            let (index, name) = (column.index() as u32, column.name().to_owned());
            (Kind::Column(node::Column { index, name }), Vec::new())
        } else if let Some(literal) = expr.downcast_ref::<Literal>() {
            (self.literal(literal.value())?, Vec::new())
        } else if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
            let operator = operators::to_stored(*binary.op()).ok_or_else(unsupported)?;
            (Kind::Binary(operator.into()), chain(binary))
        } else if let Some(not) = expr.downcast_ref::<NotExpr>() {
            unary(Unary::Not, not.arg())
        } else if let Some(negative) = expr.downcast_ref::<NegativeExpr>() {
            unary(Unary::Negate, negative.arg())
        } else if let Some(test) = expr.downcast_ref::<IsNullExpr>() {
            unary(Unary::IsNull, test.arg())
        } else if let Some(test) = expr.downcast_ref::<IsNotNullExpr>() {
            unary(Unary::IsNotNull, test.arg())
        } else if let Some(case) = expr.downcast_ref::<CaseExpr>() {
            let (value, otherwise) = (case.expr(), case.else_expr());
            let kind = Kind::Case(node::Case {
                has_value: value.is_some(),
                has_else: otherwise.is_some(),
            });
            let branches = case.when_then_expr().iter();
            let branches = branches.flat_map(|(when, then)| [when, then]);
            let operands = value.into_iter().chain(branches).chain(otherwise);
            (kind, operands.collect())
        } else if let Some(list) = expr.downcast_ref::<InListExpr>() {
            let negated = list.negated();
            let operands = std::iter::once(list.expr()).chain(list.list());
            (Kind::InList(node::InList { negated }), operands.collect())
        } else if let Some(cast) = expr.downcast_ref::<CastExpr>() {
            let r#type = self.type_index(cast.cast_type());
            (Kind::Cast(node::Cast { r#type }), vec![cast.expr()])
        } else if let Some(call) = expr.downcast_ref::<ScalarFunctionExpr>() {
            let function = call
                .fun()
                .inner()
                .downcast_ref::<crate::functions::Function>();
            let kind = Kind::Call(node::Call {
                reads_iso: function.is_some_and(|function| function.reads_iso),
                function: call.name().to_owned(),
                r#type: self.type_index(call.return_type()),
                nullable: call.nullable(),
            });
            (kind, call.args().iter().collect())
        } else {
            return Err(unsupported());
        })
    }
}

/// The operands of `a op b op c ...`, from left to right.
fn chain(root: &BinaryExpr) -> Vec<&Expr> {
    let mut operands = vec![root.right()];
    let mut left = root.left();
    while let Some(inner) = left.downcast_ref::<BinaryExpr>()
        && inner.op() == root.op()
    {
        operands.push(inner.right());
        left = inner.left();
    }
    operands.push(left);
    operands.reverse();
    operands
}
