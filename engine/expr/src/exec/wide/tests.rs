use arrow::datatypes::DataType;
use datafusion_expr::{Expr, cast, col, lit, try_cast, when};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use weir_dataflow::types::LogicalType;

use crate::functions::lookup;
use crate::testing::{Arg, args, day_time, dec, of, run};

const EDGES: [i128; 7] = [-128, -127, -1, 1, 7, 100, 127];

fn call(name: &str, arguments: Vec<Expr>) -> Expr {
    lookup(name).unwrap().call(arguments)
}

fn text(expr: Expr, arguments: &[Arg]) -> Result<String, String> {
    run(expr, arguments).map(|(text, _)| text)
}

/// An expression over the columns, and its value in exact arithmetic.
fn random_number(random: &mut SmallRng, columns: &[i128], depth: u32) -> (Expr, i128) {
    if depth == 0 {
        let index = random.random_range(0..columns.len());
        return (col(format!("c{index}")), columns[index]);
    }
    let (left, a) = random_number(random, columns, depth - 1);
    let other_depth = random.random_range(0..depth);
    let (right, b) = random_number(random, columns, other_depth);
    match random.random_range(0..10) {
        0 => (left - right, a - b),
        1 | 2 => (left * right, a * b),
        3 if b != 0 => (left / right, a / b),
        4 if b != 0 => (left % right, a % b),
        5 => (Expr::Negative(left.into()), -a),
        6 => (call("ABS", vec![left]), a.abs()),
        7 => (call("GREATEST", vec![left, right]), a.max(b)),
        8 => {
            let mut smaller = when(left.clone().lt(right.clone()), left);
            (smaller.otherwise(right).unwrap(), a.min(b))
        }
        _ => (left + right, a + b),
    }
}

#[test]
fn only_the_last_result_must_fit_its_type() {
    let mut random = SmallRng::seed_from_u64(1);
    for _ in 0..300 {
        let columns = [(); 3].map(|()| *EDGES.choose(&mut random).unwrap());
        let arguments = columns.map(|value| of(&value.to_string(), LogicalType::TinyInt));
        let (number, exact) = random_number(&mut random, &columns, 3);
        let context = format!("{number} of {columns:?}");

        let wide = cast(number.clone(), DataType::Decimal128(38, 0));
        assert_eq!(text(wide, &arguments), Ok(exact.to_string()), "{context}");
        let is_large = text(number.clone().gt(lit(200)), &arguments);
        let expected = (exact > 200).to_string().to_uppercase();
        assert_eq!(is_large, Ok(expected), "{context}");
        match text(number, &arguments) {
            Ok(shown) => assert_eq!(shown, exact.to_string(), "{context}"),
            Err(error) => {
                assert!(i8::try_from(exact).is_err(), "{context}: {error}");
                assert!(error.contains("overflows TINYINT"), "{context}: {error}");
            }
        }
    }
}

#[test]
fn each_consumer_takes_a_wide_number() {
    let arguments = args![2_000_000_000, dec("0.5", 2, 1), day_time(1), i64::MAX];
    let double = || col("c0") + col("c0");
    let bigint = |number| cast(number, DataType::Int64);
    let large = || col("c3") + col("c3");
    let sum = (0..5).fold(col("c0"), |sum, _| sum + col("c0"));
    for (expr, expected) in [
        (bigint(sum), "12000000000"),
        (cast(double(), DataType::Utf8), "4000000000"),
        (cast(double(), DataType::Float64), "4.0E9"),
        (try_cast(double(), DataType::Int16), "NULL"),
        (double().is_null(), "FALSE"),
        (double().in_list(vec![lit(1), lit(2)], true), "TRUE"),
        (double().gt(col("c1")), "TRUE"),
        (
            bigint(-(double() * lit(1000) * col("c1"))),
            "-2000000000000",
        ),
        (
            bigint(call("COALESCE", vec![double(), lit(0)])),
            "4000000000",
        ),
        (bigint(call("NULLIF", vec![double(), lit(0)])), "4000000000"),
        (
            bigint(call("ROUND", vec![lit(i32::MAX), lit(-1)])),
            "2147483650",
        ),
        (call("SIGN", vec![double()]), "1"),
        (double() * col("c2"), "+46 07:06:40.000"),
        (large() / lit(2), "9223372036854775807"),
        (large().gt(col("c3")), "TRUE"),
    ] {
        let context = expr.to_string();
        assert_eq!(text(expr, &arguments).as_deref(), Ok(expected), "{context}");
    }
    for (expr, expected) in [
        (bigint(large()), "overflows BIGINT"),
        (cast(double(), DataType::Int16), "out of range"),
        (bigint(double() / lit(0)), "division by zero"),
        ((large() * large()).gt(lit(0)), "overflows DECIMAL(38, 0)"),
    ] {
        let error = text(expr, &arguments).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
