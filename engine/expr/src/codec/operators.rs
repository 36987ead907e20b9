//! The binary operators that a job graph can contain.

use datafusion_expr::Operator;
use weir_proto::v1::expression_node::Binary;

const OPERATORS: [(Binary, Operator); 15] = [
    (Binary::And, Operator::And),
    (Binary::Or, Operator::Or),
    (Binary::Equal, Operator::Eq),
    (Binary::NotEqual, Operator::NotEq),
    (Binary::Less, Operator::Lt),
    (Binary::LessOrEqual, Operator::LtEq),
    (Binary::Greater, Operator::Gt),
    (Binary::GreaterOrEqual, Operator::GtEq),
    (Binary::IsDistinctFrom, Operator::IsDistinctFrom),
    (Binary::IsNotDistinctFrom, Operator::IsNotDistinctFrom),
    (Binary::Plus, Operator::Plus),
    (Binary::Minus, Operator::Minus),
    (Binary::Multiply, Operator::Multiply),
    (Binary::Divide, Operator::Divide),
    (Binary::Modulo, Operator::Modulo),
];

pub(super) fn to_stored(operator: Operator) -> Option<Binary> {
    let entry = OPERATORS.iter().find(|entry| entry.1 == operator);
    entry.map(|entry| entry.0)
}

pub(super) fn from_stored(stored: i32) -> Option<Operator> {
    let entry = OPERATORS.iter().find(|entry| i32::from(entry.0) == stored);
    entry.map(|entry| entry.1)
}
