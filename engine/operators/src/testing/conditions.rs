//! Join conditions over two inputs with the columns `k BIGINT, a BIGINT, b DOUBLE, ts`, each with its definition.

use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use datafusion_expr::Operator;
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::{BinaryExpr, Column, NotExpr, lit};
use proptest::prelude::*;
use weir_dataflow::testing::schema;
use weir_proto::v1::{self, JoinKind};

use super::{TIME, cell, side_by_side};

type Expr = Arc<dyn PhysicalExpr>;

pub const KINDS: [JoinKind; 5] = [
    JoinKind::Semi,
    JoinKind::Anti,
    JoinKind::Inner,
    JoinKind::Left,
    JoinKind::Full,
];

#[derive(Debug, Clone, Copy)]
pub struct Row {
    pub k: i64,
    pub a: Option<i64>,
    pub b: Option<f64>,
    pub ts: i64,
}

impl Row {
    /// A row of the key 0 at the time 0, with a number in both columns.
    pub fn of(number: Option<i64>) -> Self {
        Self {
            k: 0,
            a: number,
            b: number.map(|number| number as f64),
            ts: 0,
        }
    }

    /// The row in the form of an operator's output.
    pub fn text(&self) -> String {
        let (minutes, seconds) = (self.ts / 60, self.ts % 60);
        let b = cell(self.b.map(|b| format!("{b:?}")));
        let time = format!("1970-01-01T00:{minutes:02}:{seconds:02}");
        format!("{} {} {b} {time}", self.k, cell(self.a))
    }
}

/// Rows with a large key and a small one, and with times below `seconds`.
pub fn any_row(seconds: i64) -> impl Strategy<Value = Row> {
    let a = prop_oneof![8 => (-1i64..5).prop_map(Some), 1 => Just(Some(i64::MAX)), 2 => Just(None)];
    let b = prop_oneof![8 => (0..4).prop_map(|b: i32| Some(f64::from(b))), 1 => Just(Some(f64::NAN)), 2 => Just(None)];
    let k = prop_oneof![5 => Just(0i64), 1 => Just(1i64)];
    (k, a, b, 0..seconds).prop_map(|(k, a, b, ts)| Row { k, a, b, ts })
}

pub fn side() -> SchemaRef {
    schema(&[
        ("k", DataType::Int64),
        ("a", DataType::Int64),
        ("b", DataType::Float64),
        ("ts", TIME),
    ])
}

pub fn output(kind: JoinKind) -> SchemaRef {
    if kind.is_filter() {
        side()
    } else {
        side_by_side(&[side(), side()])
    }
}

#[derive(Debug, Clone, Copy)]
pub enum Condition {
    /// None at all.
    True,
    /// `l.a op r.a`
    Integers(Operator),
    /// `r.b op l.b`
    Floats(Operator),
    /// `(l.a op r.a) IS NOT FALSE`
    MaybeIntegers(Operator),
    /// `(NOT r.b op l.b) IS NOT FALSE`
    MaybeNotFloats(Operator),
    /// `(l.a = r.a AND l.b = r.b) IS NOT FALSE`
    MaybeSameRow,
    /// `l.a + 1 op r.a`, whose sum can exceed BIGINT.
    Successor(Operator),
    /// `r.a <> 0 AND l.a op 4 / r.a`
    Quotient(Operator),
    /// `l.a op r.a AND l.b <> r.b`
    Both(Operator),
    /// `l.a op r.a OR l.b = r.b`, which no order serves.
    Either(Operator),
}

impl Condition {
    pub fn any() -> impl Strategy<Value = Self> {
        use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        let forms: [fn(Operator) -> Self; 8] = [
            Self::Integers,
            Self::Floats,
            Self::MaybeIntegers,
            Self::MaybeNotFloats,
            Self::Successor,
            Self::Quotient,
            Self::Both,
            Self::Either,
        ];
        let mut all = [Self::True, Self::MaybeSameRow, Self::MaybeIntegers(Eq)].repeat(4);
        all.extend(
            forms
                .into_iter()
                .flat_map(|form| [Eq, NotEq, Lt, LtEq, Gt, GtEq].map(form)),
        );
        prop::sample::select(all)
    }

    pub fn stored(self) -> Option<v1::Expr> {
        use Operator::{And, Divide, Eq, IsDistinctFrom, NotEq, Or, Plus};
        let column = |index: usize| -> Expr { Arc::new(Column::new(&format!("c{index}"), index)) };
        let binary =
            |left: Expr, op, right: Expr| -> Expr { Arc::new(BinaryExpr::new(left, op, right)) };
        let integers = |op| binary(column(1), op, column(5));
        let floats = |op| binary(column(6), op, column(2));
        let maybe = |test: Expr| binary(test, IsDistinctFrom, lit(false));
        let expr = match self {
            Self::True => return None,
            Self::Integers(op) => integers(op),
            Self::Floats(op) => floats(op),
            Self::MaybeIntegers(op) => maybe(integers(op)),
            Self::MaybeNotFloats(op) => maybe(Arc::new(NotExpr::new(floats(op)))),
            Self::MaybeSameRow => maybe(binary(integers(Eq), And, floats(Eq))),
            Self::Successor(op) => binary(binary(column(1), Plus, lit(1i64)), op, column(5)),
            Self::Quotient(op) => {
                let test = binary(column(1), op, binary(lit(4i64), Divide, column(5)));
                binary(binary(column(5), NotEq, lit(0i64)), And, test)
            }
            Self::Both(op) => binary(integers(op), And, floats(NotEq)),
            Self::Either(op) => binary(integers(op), Or, floats(Eq)),
        };
        Some(weir_expr::codec::encode(&expr, format!("{self:?}")).unwrap())
    }

    pub fn holds(self, left: &Row, right: &Row) -> bool {
        use Operator::{Eq, NotEq};
        let integers = |op| compare(left.a, op, right.a);
        let floats = |op| compare(right.b, op, left.b);
        let result = match self {
            Self::True => Some(true),
            Self::Integers(op) => integers(op),
            Self::Floats(op) => floats(op),
            Self::MaybeIntegers(op) => integers(op).or(Some(true)),
            // As in Flink, the negation is another comparison.
            Self::MaybeNotFloats(op) => floats(op.negate().unwrap()).or(Some(true)),
            Self::MaybeSameRow => Some(integers(Eq) != Some(false) && floats(Eq) != Some(false)),
            Self::Successor(op) => compare(
                left.a.map(|a| i128::from(a) + 1),
                op,
                right.a.map(i128::from),
            ),
            Self::Quotient(op) => compare(left.a, op, right.a.and_then(|a| 4i64.checked_div(a))),
            Self::Both(op) => Some(integers(op) == Some(true) && floats(NotEq) == Some(true)),
            Self::Either(op) => Some(integers(op) == Some(true) || floats(Eq) == Some(true)),
        };
        left.k == right.k && result == Some(true)
    }
}

fn compare<T: PartialOrd>(left: Option<T>, op: Operator, right: Option<T>) -> Option<bool> {
    let (left, right) = left.zip(right)?;
    Some(match op {
        Operator::Eq => left == right,
        Operator::NotEq => left != right,
        Operator::Lt => left < right,
        Operator::LtEq => left <= right,
        Operator::Gt => left > right,
        _ => left >= right,
    })
}

/// The sorted result of a join by definition.
pub fn joined(
    kind: JoinKind,
    [lefts, rights]: &[Vec<Row>; 2],
    meet: impl Fn(&Row, &Row) -> bool,
) -> Vec<String> {
    const PADDING: &str = "null null null null";
    let mut result = Vec::new();
    for left in lefts {
        let partners = Vec::from_iter(
            rights
                .iter()
                .filter(|right| meet(left, right))
                .map(Row::text),
        );
        let left = left.text();
        if kind.is_filter() {
            result.extend((partners.is_empty() == (kind == JoinKind::Anti)).then_some(left));
        } else if partners.is_empty() && kind != JoinKind::Inner {
            result.push(format!("{left} {PADDING}"));
        } else {
            result.extend(partners.iter().map(|right| format!("{left} {right}")));
        }
    }
    for right in rights.iter().filter(|_| kind == JoinKind::Full) {
        if !lefts.iter().any(|left| meet(left, right)) {
            result.push(format!("{PADDING} {}", right.text()));
        }
    }
    result.sort();
    result
}
