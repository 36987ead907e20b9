use arrow::array::{AsArray, Int32Array, StringArray};
use arrow::datatypes::Int32Type;
use datafusion_expr::{Expr as Logical, col, lit};
use datafusion_physical_expr::expressions::{CaseExpr, lit as constant};

use super::*;
use crate::eval::{Projector, evaluate_predicate};
use crate::functions;
use crate::testing::{args, check, lit as fixed_text, run};

fn call(name: &str, arguments: Vec<Logical>) -> Logical {
    functions::lookup(name).unwrap().call(arguments)
}

fn physical_call(name: &str, arguments: Vec<Expr>, result: DataType) -> Expr {
    build::call(functions::find(name).unwrap(), arguments, result)
}

/// `levels` times `COALESCE(NULLIF(..., 1), 10 / c1)` around `c0`.
fn nested_coalesce(levels: usize) -> Logical {
    (0..levels).fold(col("c0"), |inner, _| {
        let null_if = call("NULLIF", vec![inner, lit(1)]);
        call("COALESCE", vec![null_if, lit(10) / col("c1")])
    })
}

#[test]
fn deeply_nested_coalesce_stays_small_and_lazy() {
    let result = |arguments: Vec<_>| run(nested_coalesce(12), &arguments).map(|(text, _)| text);
    assert_eq!(result(args![7, 0]).unwrap(), "7");
    assert_eq!(result(args![1, 2]).unwrap(), "5");
    let error = result(args![1, 0]).unwrap_err();
    assert_eq!(error, "cannot evaluate 10 / c1: division by zero");
}

#[test]
fn only_operands_that_can_fail_leave_the_fast_path() {
    let input = Schema::new(vec![arrow::datatypes::Field::new(
        "a",
        DataType::Int32,
        true,
    )]);
    let a = || Arc::new(Column::new("a", 0)) as Expr;
    let guarded = |divisor: Expr| {
        let quotient = physical_call("__divide", vec![a(), divisor], DataType::Int32);
        let [left, right] = [a(), quotient]
            .map(|value| Arc::new(BinaryExpr::new(value, Operator::Gt, constant(0))) as Expr);
        build::binary(Operator::And, [left, right], Vec::new(), &input).unwrap()
    };
    assert!(guarded(constant(2)).downcast_ref::<BinaryExpr>().is_some());
    assert!(can_fail(&guarded(constant(0))));
    assert_eq!(guarded(a()).to_string(), "(a > 0) AND ((a / a) > 0)");
}

#[test]
fn an_overflow_in_a_guarded_row_does_not_fail() {
    // Each share of excluded rows takes another path.
    for excluded in [1, 50, 99] {
        let values = (0..100).map(|row| if row < excluded { i32::MAX } else { 2 });
        let values: ArrayRef = Arc::new(Int32Array::from_iter_values(values));
        let batch = RecordBatch::try_from_iter([("a", values)]).unwrap();
        let (input, a) = (batch.schema(), || Arc::new(Column::new("a", 0)) as Expr);
        let binary = |left, operator, right| {
            build::binary(operator, [left, right], Vec::new(), &input).unwrap()
        };
        let is_small = || binary(a(), Operator::Lt, constant(10));
        let long_sum = build::binary(Operator::Plus, [a(), a()], vec![a(); 4], &input).unwrap();
        for value in [binary(a(), Operator::Multiply, a()), long_sum] {
            assert!(value.evaluate(&batch).is_err());
            let is_positive = binary(Arc::clone(&value), Operator::Gt, constant(0));
            let both = binary(is_small(), Operator::And, is_positive);
            let kept = evaluate_predicate(both.as_ref(), &batch).unwrap();
            assert_eq!(kept.true_count(), 100 - excluded);
            let definition = CaseExpr::try_new(None, vec![(is_small(), value)], None).unwrap();
            let chosen = column(&case::node(definition, &input), &batch).unwrap();
            assert_eq!(chosen.null_count(), excluded);
        }
    }
}

#[test]
fn a_batch_of_legal_values_is_evaluated_in_slices() {
    const ROWS: i32 = 100;
    let counts: Vec<i32> = (0..ROWS).map(|row| 1_000_000 + row).collect();
    let texts = StringArray::from(vec!["x"; counts.len()]);
    let batch = RecordBatch::try_from_iter([
        ("s", Arc::new(texts) as ArrayRef),
        ("n", Arc::new(Int32Array::from(counts.clone()))),
    ])
    .unwrap();
    let arguments = vec![
        Arc::new(Column::new("s", 0)) as Expr,
        Arc::new(Column::new("n", 1)),
    ];
    let repeated = physical_call("REPEAT", arguments, DataType::Utf8);
    let length = physical_call("CHAR_LENGTH", vec![repeated], DataType::Int32);

    let condition = BinaryExpr::new(Arc::clone(&length), Operator::Lt, constant(1_000_040));
    let mask = evaluate_predicate(&condition, &batch).unwrap();
    assert_eq!((mask.len(), mask.true_count()), (counts.len(), 40));

    let output = Arc::new(batch.schema().project(&[1]).unwrap());
    let projector = Projector::new(vec![length], output).unwrap();
    let whole = projector.apply_whole(&batch);
    assert!(matches!(whole, Err(ExprError::TooLarge(_))), "{whole:?}");
    let lengths = projector.apply(&batch).unwrap();
    assert_eq!(
        lengths.column(0).as_primitive::<Int32Type>().values(),
        &counts[..]
    );
}

#[test]
fn functions_refuse_a_result_above_the_limit() {
    let large = "a".repeat(100_000);
    let large = large.as_str();
    let many_copies = "%1$s".repeat(1000);
    for (name, arguments) in [
        ("REPEAT", args![large, i32::MAX]),
        ("LPAD", args!["a", i32::MAX, "b"]),
        ("RPAD", args!["a", i32::MAX, "b"]),
        ("REPLACE", args![large, "a", large]),
        ("REGEXP_REPLACE", args![large, "a", large]),
        ("PRINTF", args!["%2000000000s", "a"]),
        ("PRINTF", args!["%.2000000000f", 1.0]),
        ("PRINTF", args![many_copies.as_str(), large]),
        (
            "__cast",
            args!["a", fixed_text("STRING"), fixed_text("CHAR(2000000000)")],
        ),
        (
            "__cast",
            args!["a", fixed_text("STRING"), fixed_text("BINARY(2000000000)")],
        ),
    ] {
        let error = crate::testing::call(name, &arguments).unwrap_err();
        assert!(error.contains("larger than 64 MiB"), "{name}: {error}");
    }
}

#[test]
fn json_is_limited_in_depth_and_in_work() {
    let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    let (deepest, too_deep) = (nested(1000), nested(20_000));
    let (deepest, too_deep) = (deepest.as_str(), too_deep.as_str());
    let objects = format!("{}1{}", r#"{"b":0,"a":"#.repeat(900), "}".repeat(900));
    let sorted = format!("{}1{}", r#"{"a":"#.repeat(900), r#","b":0}"#.repeat(900));
    let filters = format!("${}", "[?(@".repeat(50_000));
    let fraction = format!("[0.{}]", "1".repeat(70_000));
    check(vec![
        ("IS_JSON", args![deepest], "TRUE"),
        ("IS_JSON", args![too_deep], "FALSE"),
        ("JSON_QUERY", args![deepest, "$[0]"], &nested(999)),
        ("JSON_QUERY", args![too_deep, "$[0]"], "NULL"),
        ("JSON_QUERY", args![objects.as_str(), "$"], &sorted),
        ("JSON_QUERY", args![fraction.as_str(), "$"], &fraction),
        ("JSON_EXISTS", args![objects.as_str(), "$..b"], "TRUE"),
        ("JSON_EXISTS", args![deepest, "$..*..*..*..*"], "ERROR"),
        ("JSON_EXISTS", args!["[1]", filters.as_str()], "ERROR"),
    ]);
}

#[test]
fn patterns_are_limited_in_depth_and_in_work() {
    let groups = "(".repeat(100_000);
    let classes = "[".repeat(100_000);
    let text = "a".repeat(40);
    let like = format!("%{}_b", "a".repeat(20_000));
    let long_text = "a".repeat(200_000);
    check(vec![
        ("REGEXP", args!["a", groups.as_str()], "ERROR"),
        ("REGEXP", args!["a", classes.as_str()], "ERROR"),
        ("REGEXP", args![text.as_str(), r"(a|aa)+\1b"], "ERROR"),
        ("__like", args![long_text.as_str(), like.as_str()], "ERROR"),
        ("TO_DATE", args!["a", classes.as_str()], "ERROR"),
    ]);
    assert_eq!(crate::type_text::parse(&"ARRAY<".repeat(100_000)), None);
}

#[test]
fn case_agrees_with_datafusion() {
    use datafusion_physical_expr::expressions::{CaseExpr, IsNullExpr};
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    let mut random = rand::rngs::SmallRng::seed_from_u64(1);
    let mut number = |_| random.random_bool(0.8).then(|| random.random_range(0..10));
    let [a, b] =
        [(); 2].map(|()| Arc::new((0..90).map(&mut number).collect::<Int32Array>()) as ArrayRef);
    let texts = arrow::compute::cast(&b, &DataType::Utf8).unwrap();
    let batch = RecordBatch::try_from_iter([("a", a), ("b", b), ("text", texts)]).unwrap();
    let [a, b, text] = [0, 1, 2].map(|index| Arc::new(Column::new("", index)) as Expr);
    let below = |value: &Expr, limit: i32| -> Expr {
        Arc::new(BinaryExpr::new(
            value.clone(),
            Operator::Lt,
            constant(limit),
        ))
    };
    let quotient = physical_call("__divide", vec![a.clone(), b.clone()], DataType::Int32);
    let joined = physical_call("CONCAT", vec![text.clone(), constant("é")], DataType::Utf8);
    let conditions = [
        below(&a, 3),
        below(&a, 9),
        below(&b, 1),
        below(&b, 1),
        below(&quotient, 1),
        Arc::new(IsNullExpr::new(a.clone())),
        constant(true),
    ];
    let numbers = [
        a,
        b,
        quotient,
        constant(7),
        constant(datafusion_common::ScalarValue::Int32(None)),
    ];
    let texts = [
        text,
        joined,
        constant("x"),
        constant(datafusion_common::ScalarValue::Utf8(None)),
    ];
    let mut failures = 0;
    for _ in 0..1000 {
        let results = *[&numbers[..], &texts, &conditions]
            .choose(&mut random)
            .unwrap();
        let (count, has_else) = (random.random_range(2..5), random.random_bool(0.7));
        let batch = batch.slice(
            random.random_range(0..10),
            *[1, 3, 80].choose(&mut random).unwrap(),
        );
        let mut any = |choices: &[Expr]| choices.choose(&mut random).unwrap().clone();
        let branches: Vec<_> = (0..count)
            .map(|_| (any(&conditions), any(results)))
            .collect();
        let otherwise = has_else.then(|| any(results));
        let definition = || CaseExpr::try_new(None, branches.clone(), otherwise.clone()).unwrap();
        let own = case::node(definition(), batch.schema_ref());
        assert!(own.downcast_ref::<CaseExpr>().is_none());
        let [found, expected] = [own, Arc::new(definition())]
            .map(|case| column(&case, &batch).map_err(|error| error.to_string()));
        failures += usize::from(expected.is_err());
        assert_eq!(found, expected, "{}", definition());
    }
    assert!((1..500).contains(&failures), "{failures}");
}

#[test]
fn a_when_does_not_see_the_rows_that_an_earlier_one_took() {
    use datafusion_physical_expr::expressions::CaseExpr;

    let long = "a".repeat(400_000);
    let texts = (0..10).map(|row| if row == 0 { long.as_str() } else { "a" });
    let texts: ArrayRef = Arc::new(StringArray::from_iter_values(texts));
    let batch = RecordBatch::try_from_iter([("text", texts)]).unwrap();
    let text = || Arc::new(Column::new("text", 0)) as Expr;
    let pattern = constant(format!("%{}b%", "a_".repeat(100)));
    let like = physical_call("__like", vec![text(), pattern], DataType::Boolean);
    let error = column(&like, &batch).unwrap_err().to_string();
    assert!(error.contains("too many steps"), "{error}");

    let is_long: Expr = Arc::new(BinaryExpr::new(text(), Operator::NotEq, constant("a")));
    let branches = vec![(is_long, constant(1)), (like, constant(2))];
    let definition = CaseExpr::try_new(None, branches, Some(constant(3))).unwrap();
    let found = column(&case::node(definition, batch.schema_ref()), &batch).unwrap();
    assert_eq!(
        found.as_primitive::<Int32Type>().values(),
        &[1, 3, 3, 3, 3, 3, 3, 3, 3, 3]
    );
}

#[test]
fn a_seeded_sequence_continues_across_batches() {
    let random = physical_call(
        "RAND_INTEGER",
        vec![constant(42), constant(10)],
        DataType::Int32,
    );
    let batch =
        RecordBatch::try_from_iter([("a", Arc::new(Int32Array::from(vec![0; 2])) as ArrayRef)])
            .unwrap();
    // The numbers of `new java.util.Random(42).nextInt(10)`.
    for expected in [[0, 3], [8, 4]] {
        assert_eq!(
            column(&random, &batch)
                .unwrap()
                .as_primitive::<Int32Type>()
                .values()[..],
            expected
        );
    }
}
