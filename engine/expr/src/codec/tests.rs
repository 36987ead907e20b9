use arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch, StructArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, Field, Fields, Int64Type};
use datafusion_common::ScalarValue as S;
use datafusion_expr::Operator;
use datafusion_physical_expr::ScalarFunctionExpr;
use datafusion_physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, NotExpr, case, in_list, is_not_null, is_null, lit, negative,
};
use weir_proto::v1::expression_node::Kind;

use super::*;
use crate::coerce::KNOWN_AS;
use crate::functions;
use crate::functions::attempt::{CHECK, EARLY, FAILURE, OR_NULL};

type Expr = Arc<dyn PhysicalExpr>;

fn input() -> Schema {
    Schema::new(vec![Field::new("a", DataType::Int32, true)])
}

fn a() -> Expr {
    Arc::new(Column::new("a", 0))
}

fn binary(left: Expr, operator: Operator, right: Expr) -> Expr {
    Arc::new(BinaryExpr::new(left, operator, right))
}

fn call(name: &str, arguments: Vec<Expr>, result: DataType) -> Expr {
    let function = functions::lookup(name).unwrap();
    let result = Arc::new(Field::new(name, result, true));
    Arc::new(ScalarFunctionExpr::new(
        name,
        function,
        arguments,
        result,
        Arc::default(),
    ))
}

fn assert_round_trip(expr: &Expr) {
    let decoded = decode(&encode(expr, "").unwrap(), &input()).unwrap();
    assert_eq!(&decoded, expr);
}

fn decode_error(expr: &Expr, damage: impl FnOnce(&mut v1::Expression)) -> String {
    let mut stored = encode(expr, "").unwrap();
    damage(stored.expression.as_mut().unwrap());
    decode(&stored, &input()).unwrap_err().to_string()
}

#[test]
fn every_function_round_trips() {
    // These become other nodes.
    for function in functions::all()
        .iter()
        .filter(|function| ![KNOWN_AS, EARLY, CHECK, OR_NULL, FAILURE].contains(&function.name()))
    {
        let stored = encode(&call(function.name(), vec![a()], DataType::Int32), "").unwrap();
        let decoded = decode(&stored, &input()).unwrap();
        assert_eq!(crate::exec::function_name(&decoded), Some(function.name()));
        assert_eq!(decoded.children(), [&a()]);
    }
}

#[test]
fn every_kind_of_node_round_trips() {
    let is_one = binary(a(), Operator::Eq, lit(1));
    // The arithmetic of integers is decoded as calls.
    let double: Expr = Arc::new(CastExpr::new(a(), DataType::Float64, None));
    let difference = binary(Arc::clone(&double), Operator::Minus, lit(2.0));
    for expr in [
        binary(Arc::clone(&difference), Operator::Minus, lit(3.0)),
        binary(lit(3.0), Operator::Minus, difference),
        Arc::new(NotExpr::new(Arc::clone(&is_one))),
        negative(double, &input()).unwrap(),
        is_null(a()).unwrap(),
        is_not_null(a()).unwrap(),
        case(None, vec![(is_one, lit(2))], Some(lit(3))).unwrap(),
        case(Some(a()), vec![(lit(1), lit(2)), (lit(3), lit(4))], None).unwrap(),
        in_list(a(), vec![lit(1), lit(2)], &true, &input()).unwrap(),
        Arc::new(CastExpr::new(a(), DataType::Decimal128(12, 2), None)),
    ] {
        assert_round_trip(&expr);
    }
}

#[test]
fn every_kind_of_literal_round_trips() {
    let utc = || Some(Arc::from("UTC"));
    let list = S::new_list_nullable(&[S::Int32(Some(1)), S::Int32(None)], &DataType::Int32);
    for value in [
        S::Null,
        S::Boolean(Some(false)),
        S::Int8(Some(i8::MIN)),
        S::Int16(Some(i16::MIN)),
        S::Int32(Some(0)),
        S::Int64(Some(i64::MIN)),
        S::Float32(Some(-0.0)),
        S::Float64(Some(f64::NAN)),
        S::Decimal128(Some(-(10_i128.pow(37))), 38, 5),
        S::Utf8(Some(String::new())),
        S::Binary(Some(vec![0, 255])),
        S::Date32(Some(-1)),
        S::Time32Millisecond(Some(1)),
        S::TimestampMillisecond(Some(-1), None),
        S::TimestampMicrosecond(Some(1), utc()),
        S::TimestampNanosecond(Some(1), utc()),
        S::IntervalYearMonth(Some(-13)),
        S::DurationMillisecond(Some(5)),
        S::List(list),
    ] {
        assert_round_trip(&lit(S::try_new_null(&value.data_type()).unwrap()));
        assert_round_trip(&lit(value));
    }
}

#[test]
fn nesting_is_limited_but_operator_chains_are_not() {
    let nested = |depth| (1..depth).fold(lit(true), |inner, _| Arc::new(NotExpr::new(inner)));
    assert_round_trip(&nested(MAX_DEPTH));
    let error = encode(&nested(MAX_DEPTH + 1), "").unwrap_err();
    assert!(error.to_string().contains("128 levels"), "{error}");
    let error = decode_error(&nested(MAX_DEPTH), |stored| {
        stored.nodes.push(stored.nodes[1].clone());
    });
    assert!(error.contains("128 levels"), "{error}");
    let sum = (0..300).fold(a(), |sum, _| binary(sum, Operator::Plus, a()));
    let decoded = decode(&encode(&sum, "").unwrap(), &input()).unwrap();
    let column: ArrayRef = Arc::new(arrow::array::Int32Array::from(vec![2]));
    let batch = RecordBatch::try_from_iter([("a", column)]).unwrap();
    let result = crate::eval::evaluate(decoded.as_ref(), &batch).unwrap();
    assert_eq!(S::try_from_array(&result, 0).unwrap(), S::Int32(Some(602)));
}

#[test]
fn malformed_expressions_are_refused() {
    let expr = call(
        "ABS",
        vec![binary(a(), Operator::Plus, lit(1))],
        DataType::Int32,
    );
    type Damage = fn(&mut v1::Expression);
    let cases: [(Damage, &str); 7] = [
        (|stored| stored.nodes.clear(), "exactly one root"),
        (|stored| stored.nodes.truncate(2), "exactly one root"),
        (|stored| stored.nodes[2].operands = 3, "lacks operands"),
        (|stored| stored.nodes[2].operands = 1, "lacks operands"),
        (|stored| stored.nodes[0].kind = None, "unknown kind"),
        (
            |stored| stored.nodes[2].kind = Some(Kind::Binary(99)),
            "operator 99",
        ),
        (|stored| stored.types.clear(), "unknown type 0"),
    ];
    for (damage, expected) in cases {
        let error = decode_error(&expr, damage);
        assert!(error.contains(expected), "{error}");
    }
    let error = decode_error(&expr, |stored| {
        if let Some(Kind::Call(call)) = &mut stored.nodes[3].kind {
            call.function = "FROM_A_LATER_RELEASE".to_owned();
        }
    });
    assert!(error.contains("'FROM_A_LATER_RELEASE'"), "{error}");
}

#[test]
fn the_field_of_a_null_row_is_null() {
    let fields = Fields::from(vec![Field::new("x", DataType::Int64, true)]);
    let values: ArrayRef = Arc::new(Int64Array::from(vec![1, 2]));
    let nulls = Some(NullBuffer::from(vec![true, false]));
    let rows = StructArray::try_new(fields, vec![values], nulls).unwrap();
    let schema = Schema::new(vec![Field::new("a", rows.data_type().clone(), true)]);
    let expr = call("__field", vec![a(), lit("x")], DataType::Int64);
    let expr = decode(&encode(&expr, "").unwrap(), &schema).unwrap();
    let batch = RecordBatch::try_new(Arc::new(schema), vec![Arc::new(rows)]).unwrap();
    let found = crate::eval::evaluate(expr.as_ref(), &batch).unwrap();
    let found = found.as_primitive::<Int64Type>();
    assert!(found.is_valid(0) && found.is_null(1));
}
