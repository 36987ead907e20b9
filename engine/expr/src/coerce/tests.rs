//! Operators, CASE and casts over typed columns.

use datafusion_common::ScalarValue;
use datafusion_expr::expr::{Case, Cast, InList, Like, TryCast};
use datafusion_expr::{Between, Expr, Operator, binary_expr, lit};
use std::sync::Arc;
use weir_dataflow::types::{LogicalField, LogicalType as T};

use super::types::STRING;
use crate::testing::{self, Arg, args, batch, date, dec, months, null, of, operand, run, ts};

fn operator(left: Arg, op: Operator, right: Arg) -> Result<(String, T), String> {
    let args = vec![left, right];
    let column = run(
        binary_expr(operand(&args, 0, true), op, operand(&args, 1, true)),
        &args,
    );
    let literal = run(
        binary_expr(operand(&args, 0, false), op, operand(&args, 1, false)),
        &args,
    );
    // An error names its operand, so the two texts may differ.
    assert_eq!(column.as_ref().ok(), literal.as_ref().ok(), "{args:?}");
    column
}

fn cast(arg: Arg, to: T) -> Result<String, String> {
    let args = vec![arg];
    let field = Arc::new(LogicalField::nullable(to.clone()).to_field("cast"));
    let one = |columns: bool| {
        let operand = Box::new(operand(&args, 0, columns));
        run(
            Expr::Cast(Cast::new_from_field(operand, Arc::clone(&field))),
            &args,
        )
    };
    let (literal, column) = (one(false), one(true));
    assert_eq!(
        literal.as_ref().ok(),
        column.as_ref().ok(),
        "{args:?} to {to}"
    );
    literal.map(|(text, found)| {
        assert_eq!(found, to);
        text
    })
}

#[test]
fn operators_as_in_flink() {
    use Operator::*;
    let cases = [
        (
            dec("0.908", 3, 3),
            Multiply,
            1000i64.into(),
            "908.000",
            T::Decimal(23, 3),
        ),
        (1.into(), Plus, 2i64.into(), "3", T::BigInt),
        (7.into(), Divide, 2.into(), "3", T::Int),
        (7.into(), Divide, 2.0.into(), "3.5", T::Double),
        (7i64.into(), Modulo, 4.into(), "3", T::Int),
        (1.0.into(), Divide, 0.0.into(), "Infinity", T::Double),
        (of("1.5", T::Float), Multiply, 2.into(), "3.0", T::Float),
        (
            ts("2020-01-31 00:00:00"),
            Plus,
            months(1),
            "2020-02-29 00:00:00.000",
            T::Timestamp(3),
        ),
        (1.into(), Lt, 1.5.into(), "TRUE", T::Boolean),
        (dec("1.50", 3, 2), Eq, dec("1.5", 2, 1), "TRUE", T::Boolean),
        (
            date("2020-01-01"),
            Lt,
            "2020-01-02".into(),
            "TRUE",
            T::Boolean,
        ),
        ("10".into(), Gt, 9.into(), "TRUE", T::Boolean),
        ("7.9".into(), Gt, 7.into(), "TRUE", T::Boolean),
        ("7.9".into(), LtEq, 7.into(), "FALSE", T::Boolean),
        ("-0.5".into(), Lt, 0.into(), "TRUE", T::Boolean),
        (0.into(), LtEq, "-0.5".into(), "FALSE", T::Boolean),
        (dec("7.9", 2, 1), Gt, "7.86".into(), "TRUE", T::Boolean),
        (dec("7.0", 2, 1), Lt, "7.9".into(), "TRUE", T::Boolean),
        (
            null(T::Int),
            IsDistinctFrom,
            1i64.into(),
            "TRUE",
            T::Boolean,
        ),
        ("a".into(), StringConcat, "b".into(), "ab", STRING),
        (true.into(), And, null(T::Boolean), "NULL", T::Boolean),
        (false.into(), And, null(T::Boolean), "FALSE", T::Boolean),
    ];
    for (left, op, right, expected, logical_type) in cases {
        let shown = format!("{:?} {op} {:?}", left.value, right.value);
        let found = operator(left, op, right);
        assert_eq!(found, Ok((expected.to_owned(), logical_type)), "{shown}");
    }
    for largest in [i32::MAX.into(), i64::MAX.into()] {
        let error = operator(largest, Plus, 1.into()).unwrap_err();
        assert!(error.contains("the result overflows"), "{error}");
    }
    assert!(operator("5".into(), Eq, 5.into()).is_err());
    assert!(operator(date("2020-01-01"), Eq, ts("2020-01-01 00:00:00")).is_err());
}

#[test]
fn operands_that_do_not_fit_are_refused() {
    use Operator::*;
    let cases: [(Arg, Operator, Arg); 6] = [
        ("a".into(), Plus, 1.into()),
        (true.into(), Lt, 1.into()),
        (1.into(), And, true.into()),
        (date("2020-01-01"), Eq, 1.into()),
        (1.into(), Divide, 0.into()),
        (1.into(), BitwiseAnd, 1.into()),
    ];
    for (left, op, right) in cases {
        let shown = format!("{:?} {op} {:?}", left.value, right.value);
        assert!(operator(left, op, right).is_err(), "{shown}");
    }
}

#[test]
fn casts_convert_or_fail() {
    let cases: Vec<(Arg, T, &str)> = vec![
        (1.5.into(), STRING, "1.5"),
        (1e10.into(), STRING, "1.0E10"),
        (dec("1.50", 5, 2), STRING, "1.50"),
        (true.into(), STRING, "TRUE"),
        (ts("2020-01-01 10:00:00"), STRING, "2020-01-01 10:00:00.000"),
        (
            of("2020-01-01 10:00:00", T::Timestamp(0)),
            STRING,
            "2020-01-01 10:00:00",
        ),
        (
            of("2020-01-01 10:00:00.12", T::Timestamp(6)),
            STRING,
            "2020-01-01 10:00:00.120000",
        ),
        (date("2020-01-01"), STRING, "2020-01-01"),
        (of("10:00:00.5", T::Time(3)), STRING, "10:00:00.5"),
        ("abcdef".into(), T::VarChar(3), "abc"),
        ("ab".into(), T::Char(4), "ab  "),
        (12345.into(), T::VarChar(3), "123"),
        ("abc".as_bytes().into(), STRING, "abc"),
        (" 42 ".into(), T::Int, "42"),
        ("1.9".into(), T::Int, "1"),
        ("-.9".into(), T::Int, "0"),
        ("-7".into(), T::TinyInt, "-7"),
        ("1.25".into(), T::Decimal(3, 1), "1.3"),
        ("1e3".into(), T::Double, "1000.0"),
        ("yes".into(), T::Boolean, "TRUE"),
        ("F".into(), T::Boolean, "FALSE"),
        ("2020-1-2".into(), T::Date, "2020-01-02"),
        (
            "2020-01-02 12:34:56.123456789".into(),
            T::Date,
            "2020-01-02",
        ),
        ("0123".into(), T::Date, "0123-01-01"),
        ("10:11:12".into(), T::Time(0), "10:11:12"),
        (
            "2020-01-02 03:04:05.6789".into(),
            T::Timestamp(3),
            "2020-01-02 03:04:05.678",
        ),
        ("2020-01-02".into(), T::Timestamp(0), "2020-01-02 00:00:00"),
        (
            "2020-01-01T10:00:00".into(),
            T::Timestamp(0),
            "2020-01-01 10:00:00",
        ),
        (
            "2020-01-01 10:00".into(),
            T::Timestamp(0),
            "2020-01-01 10:00:00",
        ),
        (
            "2021-02-28 24:00:00".into(),
            T::Timestamp(0),
            "2021-03-01 00:00:00",
        ),
        (3.99.into(), T::Int, "3"),
        ((-3.99).into(), T::BigInt, "-3"),
        (dec("1.99", 3, 2), T::Int, "1"),
        (dec("1.95", 3, 2), T::Decimal(3, 1), "2.0"),
        (5.into(), T::Decimal(5, 2), "5.00"),
        (0.1.into(), T::Decimal(5, 2), "0.10"),
        (of("0.1", T::Float), T::Decimal(10, 9), "0.100000000"),
        (5.into(), T::Boolean, "TRUE"),
        (true.into(), T::Int, "1"),
        (ts("2020-01-02 03:04:05"), T::Date, "2020-01-02"),
        (ts("2020-01-02 03:04:05"), T::Time(0), "03:04:05"),
        (
            date("2020-01-02"),
            T::Timestamp(3),
            "2020-01-02 00:00:00.000",
        ),
        (
            ts("2020-01-02 03:04:05.678"),
            T::Timestamp(0),
            "2020-01-02 03:04:05",
        ),
        (
            ts("2020-01-02 03:04:05.678"),
            T::TimestampLtz(6),
            "2020-01-02 03:04:05.678000",
        ),
        ("true ".into(), T::Boolean, "TRUE"),
        (ts("1965-05-10 14:30:00"), T::Date, "1965-05-10"),
        (
            ts("1969-12-31 23:59:59.999"),
            T::Timestamp(0),
            "1969-12-31 23:59:59",
        ),
        (null(T::Int), STRING, "NULL"),
        (5.into(), T::BigInt, "5"),
        (testing::day_time(93_784_567), STRING, "+1 02:03:04.567"),
    ];
    for (arg, to, expected) in cases {
        let shown = format!("{:?} to {to}", arg.value);
        assert_eq!(cast(arg, to), Ok(expected.to_owned()), "{shown}");
    }
    for (arg, to) in [
        (Arg::from("abc"), T::Int),
        ("300".into(), T::TinyInt),
        ("123.4".into(), T::Decimal(3, 1)),
        ("2020-13-01".into(), T::Date),
        ("2021-02-30".into(), T::Date),
        ("202102".into(), T::Date),
        ("21-02-03 00:00:00".into(), T::Timestamp(3)),
        ("2021-02-03 24:00:01".into(), T::Timestamp(3)),
        (" 2021-02-03 00:00:00".into(), T::Timestamp(3)),
        ("20200101T100000".into(), T::Timestamp(3)),
        ("2020-01-01 10:00:00".into(), T::Time(0)),
        ("123".into(), T::Timestamp(3)),
        ("123".into(), T::Date),
        (months(3), T::Int),
        ("maybe".into(), T::Boolean),
        ("on".into(), T::Boolean),
        (1.into(), T::Date),
        (true.into(), T::Date),
    ] {
        let shown = format!("{:?} to {to}", arg.value);
        assert!(cast(arg, to).is_err(), "{shown}");
    }
}

#[test]
fn a_value_that_does_not_fit_fails_cast_and_is_null_in_try_cast() {
    let range = "out of range";
    for (arg, to, cause) in [
        (Arg::from("abc"), T::Int, "invalid values"),
        ("2021-02-30".into(), T::Timestamp(0), "invalid values"),
        ("1e39".into(), T::Float, range),
        (300.into(), T::TinyInt, range),
        (3_000_000_000i64.into(), T::Int, range),
        (1e20.into(), T::BigInt, range),
        (1e39.into(), T::Float, range),
        (f64::NAN.into(), T::Int, range),
        (f64::INFINITY.into(), T::Decimal(38, 0), range),
        (dec("99.9", 3, 1), T::Decimal(2, 0), range),
        (dec("100", 38, 0), T::Decimal(38, 36), "common type"),
        (dec("18446744073709551617", 20, 0), T::BigInt, range),
        (date("9999-12-31"), T::Timestamp(9), range),
        (b"\xff".as_slice().into(), STRING, "UTF-8"),
    ] {
        let error = cast(arg.clone(), to.clone()).unwrap_err();
        assert!(error.contains(cause), "{error}");
        let args = vec![arg];
        let field = Arc::new(LogicalField::nullable(to.clone()).to_field("cast"));
        let value = Box::new(operand(&args, 0, true));
        let expr = Expr::TryCast(TryCast::new_from_field(value, field));
        assert_eq!(run(expr, &args), Ok(("NULL".to_owned(), to)));
    }
}

#[test]
fn an_implicit_cast_pads_and_rounds_but_never_cuts() {
    for (arg, to, expected) in [
        (Arg::from("user1"), T::VarChar(4), Some("user1")),
        ("user1".into(), T::Char(4), Some("user1")),
        ("ab".into(), T::Char(4), Some("ab  ")),
        (b"abc".as_slice().into(), T::Binary(2), Some("abc")),
        (b"a".as_slice().into(), T::Binary(2), Some("a\0")),
        (dec("1.25", 3, 2), T::Decimal(2, 1), Some("1.3")),
        (dec("2.0", 2, 1), T::Int, Some("2")),
        (dec("2.5", 2, 1), T::Int, None),
        (2.5.into(), T::Int, None),
        ("2.5".into(), T::Int, None),
    ] {
        let args = vec![arg];
        let cast = super::implicit(operand(&args, 0, true), &LogicalField::nullable(to));
        match run(cast, &args) {
            Ok((text, _)) => assert_eq!(Some(text.as_str()), expected),
            Err(error) => assert!(
                expected.is_none() && error.contains("losing digits"),
                "{error}"
            ),
        }
    }
}

#[test]
fn a_nested_cast_ignores_the_elements_of_other_rows() {
    use arrow::array::{Array, ArrayRef, ListArray};
    use arrow::datatypes::Int64Type;

    use crate::cast::{OnError, cast_array};
    let rows = [Some([Some(1)]), Some([Some(i64::MAX)]), None];
    let lists: ArrayRef = Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(rows));
    let [from, to] = [T::BigInt, T::Int].map(|of| T::Array(Box::new(LogicalField::nullable(of))));
    assert!(cast_array(&lists, &from, &to, OnError::Fail).is_err());
    assert!(cast_array(&lists.slice(0, 1), &from, &to, OnError::Fail).is_ok());
    let tried = cast_array(&lists, &from, &to, OnError::Null).unwrap();
    assert_eq!([0, 1, 2].map(|row| tried.is_null(row)), [false, true, true]);
}

#[test]
fn case_finds_the_common_type_and_evaluates_lazily() {
    let args = args![0, 2.5];
    let (zero, double) = (operand(&args, 0, true), operand(&args, 1, true));
    let division = binary_expr(lit(1i64), Operator::Divide, zero.clone());
    let case = Expr::Case(Case::new(
        None,
        vec![
            (Box::new(zero.clone().not_eq(lit(0i64))), Box::new(division)),
            (Box::new(zero.clone().eq(lit(0i64))), Box::new(double)),
        ],
        Some(Box::new(Expr::Literal(ScalarValue::Null, None))),
    ));
    assert_eq!(run(case, &args), Ok(("2.5".to_owned(), T::Double)));
    let simple = Expr::Case(Case::new(
        Some(Box::new(zero)),
        vec![(Box::new(lit(0i64)), Box::new(lit("zero")))],
        None,
    ));
    assert_eq!(run(simple, &args), Ok(("zero".to_owned(), STRING)));
}

#[test]
fn predicates() {
    let args = args![5, "abc", null(T::Int)];
    let (five, text, missing) = (
        operand(&args, 0, true),
        operand(&args, 1, true),
        operand(&args, 2, true),
    );
    let boxed = |expr: &Expr| Box::new(expr.clone());
    let within = |low: f64, negated| {
        Expr::Between(Between::new(
            boxed(&five),
            negated,
            Box::new(lit(low)),
            Box::new(lit(10i64)),
        ))
    };
    let any = |items: Vec<Expr>, negated| Expr::InList(InList::new(boxed(&five), items, negated));
    let like = |pattern: &str, escape| {
        Expr::Like(Like::new(
            true,
            boxed(&text),
            Box::new(lit(pattern)),
            escape,
            false,
        ))
    };
    for (expr, expected) in [
        (within(4.5, false), "TRUE"),
        (within(4.5, true), "FALSE"),
        (any(vec![lit(1i64), lit(5.0)], false), "TRUE"),
        (any(vec![lit(1i64), missing.clone()], false), "NULL"),
        (any(vec![lit(1i64)], true), "TRUE"),
        (like("a%", None), "FALSE"),
        (like("a#%", Some('#')), "TRUE"),
        (missing.clone().is_null(), "TRUE"),
        (missing.gt(lit(1i64)).is_not_true(), "TRUE"),
        (Expr::Not(Box::new(five.gt(lit(1i64)))), "FALSE"),
    ] {
        let shown = expr.to_string();
        let found = run(expr, &args);
        assert_eq!(found, Ok((expected.to_owned(), T::Boolean)), "{shown}");
    }
}

#[test]
fn the_session_time_zone_rules_local_times() {
    use super::Coercer;
    use datafusion_common::DFSchema;
    let args = vec![of("2020-01-01 23:30:00", T::TimestampLtz(3))];
    let batch = batch(&args);
    let schema = DFSchema::try_from(batch.schema().as_ref().clone()).unwrap();
    let coercer = Coercer {
        time_zone: Some("Asia/Shanghai".to_owned()),
        ..Coercer::default()
    };
    let hour = crate::functions::lookup("HOUR").unwrap();
    let hour = hour.call(vec![operand(&args, 0, true)]);
    let hour = coercer.expr(hour, &schema).unwrap();
    assert_eq!(run(hour, &args).unwrap().0, "7");
    let text = Cast::new_from_field(
        Box::new(operand(&args, 0, true)),
        Arc::new(LogicalField::nullable(STRING).to_field("cast")),
    );
    let text = coercer.expr(Expr::Cast(text), &schema).unwrap();
    assert_eq!(run(text, &args).unwrap().0, "2020-01-02 07:30:00.000");
}
