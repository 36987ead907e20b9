//! The binary operators that a job graph can contain.

use datafusion_expr::Operator;
use weir_proto::v1::expression_node::Binary;

/// Each operator with its name in job graph version 1.
const OPERATORS: [(Binary, Operator, &str); 15] = [
    (Binary::And, Operator::And, "And"),
    (Binary::Or, Operator::Or, "Or"),
    (Binary::Equal, Operator::Eq, "Eq"),
    (Binary::NotEqual, Operator::NotEq, "NotEq"),
    (Binary::Less, Operator::Lt, "Lt"),
    (Binary::LessOrEqual, Operator::LtEq, "LtEq"),
    (Binary::Greater, Operator::Gt, "Gt"),
    (Binary::GreaterOrEqual, Operator::GtEq, "GtEq"),
    (
        Binary::IsDistinctFrom,
        Operator::IsDistinctFrom,
        "IsDistinctFrom",
    ),
    (
        Binary::IsNotDistinctFrom,
        Operator::IsNotDistinctFrom,
        "IsNotDistinctFrom",
    ),
    (Binary::Plus, Operator::Plus, "Plus"),
    (Binary::Minus, Operator::Minus, "Minus"),
    (Binary::Multiply, Operator::Multiply, "Multiply"),
    (Binary::Divide, Operator::Divide, "Divide"),
    (Binary::Modulo, Operator::Modulo, "Modulo"),
];

pub(super) fn to_stored(operator: Operator) -> Option<Binary> {
    let entry = OPERATORS.iter().find(|entry| entry.1 == operator);
    entry.map(|entry| entry.0)
}

pub(super) fn from_stored(stored: i32) -> Option<Operator> {
    let entry = OPERATORS.iter().find(|entry| i32::from(entry.0) == stored);
    entry.map(|entry| entry.1)
}

pub(super) fn from_version1(name: &str) -> Option<Binary> {
    let entry = OPERATORS.iter().find(|entry| entry.2 == name);
    entry.map(|entry| entry.0)
}
