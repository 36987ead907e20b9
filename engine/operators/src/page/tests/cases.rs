//! A case for each kind of operator, and for each way in which it can multiply its input.

use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::Column;
use weir_dataflow::schema::encode_schema;
use weir_dataflow::testing::schema;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, JoinKind, WindowKind};

use super::{COPIES, DAY_MS};
use crate::testing::{
    TIME, group_spec, join_spec, multi_join_spec, order_by, over_spec, window, window_join_spec,
    window_spec,
};

/// The columns of every input: a key, a time, a text, the start and end of a window, and [`COPIES`].
pub const ROW: &str = "itstti";
/// The columns of a table that is looked up.
pub const FOUND: &str = "is";
const KEYS: usize = 500;

/// Each key gets a large row and later a small one. The first key then gets as many further small rows as there are keys.
pub struct Case {
    pub operator: v1::Operator,
    pub inputs: usize,
    pub output: SchemaRef,
    pub keys: usize,
    /// The time between two small rows.
    pub step_ms: i64,
    /// The number of rows in the result, after retractions.
    pub rows: usize,
}

/// `i` is an integer, `t` a time, `s` a string and `l` a list of strings.
pub fn columns(codes: &str) -> SchemaRef {
    let column = |code| match code {
        'i' => ("c", DataType::Int64),
        't' => ("c", TIME),
        'l' => ("c", DataType::new_list(DataType::Utf8, true)),
        _ => ("c", DataType::Utf8),
    };
    schema(&Vec::from_iter(codes.chars().map(column)))
}

fn case(kind: Kind, output: &str, rows_per_key: usize) -> Case {
    Case {
        operator: v1::Operator {
            kind: Some(kind),
            ..Default::default()
        },
        inputs: 1,
        output: columns(output),
        keys: KEYS,
        step_ms: 1,
        rows: KEYS * rows_per_key,
    }
}

fn every_change(mut case: Case) -> Case {
    case.operator.every_change = true;
    case
}

pub fn all() -> Vec<Case> {
    let groups = [stateless(), by_key(), windows(), over(), joins(), buffers()];
    groups.into_iter().flatten().collect()
}

fn stateless() -> Vec<Case> {
    let copying = |kind, output: &str| Case {
        keys: 2,
        rows: 6 * COPIES,
        ..case(kind, output, 0)
    };
    let unnest = v1::Unnest {
        collection: 5,
        ..Default::default()
    };
    let hop = v1::WindowAssign {
        window: Some(window(WindowKind::Hop, COPIES as i64, 1)),
        ..Default::default()
    };
    let column = |input| v1::conform::Column {
        input: Some(input),
        not_null: false,
    };
    let conform = v1::Conform {
        columns: (0..6).map(column).collect(),
        constraints: None,
    };
    let code = v1::changelog_conversion::Code {
        code: "c".to_owned(),
        row_kind: 0,
    };
    let conversion = v1::ChangelogConversion {
        codes: vec![code],
        ..Default::default()
    };
    let lookup = v1::LookupJoin {
        kind: JoinKind::Left.into(),
        table: Some(v1::Source {
            read_schema: encode_schema(&columns(FOUND)),
            ..Default::default()
        }),
        left_keys: vec![0],
        table_keys: vec![0],
        capacity: 4,
        ..Default::default()
    };
    vec![
        case(Kind::Calc(v1::Calc::default()), ROW, 3),
        case(Kind::Conform(conform), ROW, 3),
        case(Kind::ChangelogConversion(conversion), &format!("s{ROW}"), 3),
        case(Kind::LookupJoin(lookup), &format!("{ROW}{FOUND}"), 3),
        copying(Kind::Unnest(unnest), ROW),
        copying(Kind::WindowAssign(hop), &format!("{ROW}ttt")),
    ]
}

fn by_key() -> Vec<Case> {
    let group = |holds_output, retracts| {
        let spec = v1::GroupAggregate {
            holds_output,
            ..group_spec(&["MAX 2", "COUNT 0"], retracts)
        };
        case(Kind::GroupAggregate(spec), "isi", 1)
    };
    let deduplicate = |keep_last, holds_output| {
        let spec = v1::Deduplicate {
            key_columns: vec![0],
            time_column: Some(1),
            keep_last,
            holds_output,
            emit_update_before: true,
            ..Default::default()
        };
        case(Kind::Deduplicate(spec), ROW, 1)
    };
    let normalize = v1::ChangelogNormalize {
        key_columns: vec![0],
        emit_update_before: true,
        ..Default::default()
    };
    let rank = v1::Rank {
        partition_columns: vec![0],
        order: vec![order_by(1, true)],
        start: 1,
        end: 2,
        emit_update_before: true,
        ..Default::default()
    };
    let pattern = pattern();
    vec![
        group(false, false),
        group(false, true),
        group(true, false),
        every_change(group(false, false)),
        every_change(group(false, true)),
        deduplicate(false, false),
        deduplicate(true, false),
        deduplicate(true, true),
        case(Kind::ChangelogNormalize(normalize), ROW, 1),
        case(Kind::Rank(rank), ROW, 2),
        Case {
            rows: KEYS + KEYS / 2,
            ..case(Kind::MatchRecognize(pattern), "is", 0)
        },
    ]
}

/// `PATTERN (A B)`, which measures the text of `A`.
fn pattern() -> v1::MatchRecognize {
    let variable = |name: &str| v1::PatternVariable {
        name: name.to_owned(),
        min: 1,
        max: Some(1),
        ..Default::default()
    };
    let value = v1::MatchValue {
        variable: Some(0),
        pick: v1::match_value::Pick::Last.into(),
        columns: vec![2],
        ..Default::default()
    };
    let text: Arc<dyn PhysicalExpr> = Arc::new(Column::new("$0", 0));
    let measure = v1::NamedExpr {
        name: "text".to_owned(),
        expr: Some(weir_expr::codec::encode(&text, "text").unwrap()),
    };
    v1::MatchRecognize {
        partition_columns: vec![0],
        time_column: 1,
        pattern: vec![variable("A"), variable("B")],
        values: vec![value],
        value_schema: encode_schema(&schema(&[("$0", DataType::Utf8)])),
        measures: vec![measure],
        skip: v1::match_recognize::Skip::PastLastRow.into(),
        ..Default::default()
    }
}

fn windows() -> Vec<Case> {
    let aggregate = |kind, days, firing| {
        let spec = window_spec(window(kind, days * DAY_MS, DAY_MS), &["MAX 2", "COUNT 0"]);
        case(
            Kind::WindowAggregate(v1::WindowAggregate { firing, ..spec }),
            "isitt",
            days as usize,
        )
    };
    let early = v1::WindowFiring {
        early_delay_ms: Some(0),
        emit_update_before: true,
        ..Default::default()
    };
    vec![
        aggregate(WindowKind::Tumble, 1, None),
        aggregate(WindowKind::Tumble, 1, Some(early)),
        aggregate(WindowKind::Hop, 2, None),
        aggregate(WindowKind::Cumulate, 2, None),
        aggregate(WindowKind::Session, 1, None),
    ]
}

fn over() -> Vec<Case> {
    let over = |spec, result: &str| case(Kind::OverAggregate(spec), &format!("{ROW}{result}"), 3);
    let first = |rows, preceding| over(over_spec(rows, preceding, &["FIRST_VALUE 2"]), "s");
    let counted = over_spec(true, None, &["COUNT 0"]);
    let batch = v1::BatchWindow {
        order: vec![order_by(1, false)],
        rows: true,
        end: Some(0),
        ..Default::default()
    };
    vec![
        first(true, None),
        first(false, None),
        Case {
            step_ms: 0,
            ..first(false, None)
        },
        Case {
            step_ms: 0,
            ..first(false, Some(DAY_MS))
        },
        Case {
            step_ms: 0,
            ..over(over_spec(false, None, &["ARRAY_AGG 2"]), "l")
        },
        first(true, Some(1000)),
        first(false, Some(DAY_MS)),
        over(over_spec(true, None, &["ARRAY_AGG 2"]), "l"),
        over(
            v1::OverAggregate {
                processing_time: true,
                ..over_spec(true, None, &["FIRST_VALUE 2"])
            },
            "s",
        ),
        over(
            v1::OverAggregate {
                order: Some(order_by(1, false)),
                emit_update_before: true,
                ..counted.clone()
            },
            "i",
        ),
        over(
            v1::OverAggregate {
                batch: Some(batch),
                ..counted
            },
            "i",
        ),
    ]
}

/// The large rows go to all inputs but the first.
fn joins() -> Vec<Case> {
    let join = |kind, inputs, rows_per_key| Case {
        inputs,
        ..case(kind, &ROW.repeat(inputs), rows_per_key)
    };
    let interval = |reach_ms: i64| {
        Kind::IntervalJoin(v1::IntervalJoin {
            join: Some(join_spec(JoinKind::Full, false)),
            left_time: 1,
            right_time: 1,
            lower_ms: -reach_ms,
            upper_ms: reach_ms,
            ..Default::default()
        })
    };
    let temporal = v1::TemporalJoin {
        join: Some(join_spec(JoinKind::Left, false)),
        left_time: 1,
        right_time: 1,
        ..Default::default()
    };
    vec![
        join(Kind::Join(join_spec(JoinKind::Inner, false)), 2, 2),
        join(Kind::Join(join_spec(JoinKind::Full, true)), 2, 2),
        join(Kind::MultiJoin(multi_join_spec(false)), 3, 2),
        join(interval(DAY_MS), 2, 2),
        join(interval(1), 2, 3),
        join(Kind::TemporalJoin(temporal), 2, 2),
        join(
            Kind::WindowJoin(window_join_spec(JoinKind::Inner, 3, 4)),
            2,
            2,
        ),
    ]
}

fn buffers() -> Vec<Case> {
    let sort = |time_column| {
        Kind::Sort(v1::Sort {
            order: vec![order_by(1, false)],
            time_column,
        })
    };
    let rank = v1::WindowRank {
        partition_columns: vec![0],
        order: vec![order_by(1, false)],
        start: 1,
        end: 2,
        window_start_column: 3,
        window_end_column: 4,
        ..Default::default()
    };
    let gate = |mode: v1::sink_gate::Mode| {
        Kind::SinkGate(v1::SinkGate {
            mode: mode.into(),
            key_columns: vec![0],
            opens: true,
            ..Default::default()
        })
    };
    vec![
        case(sort(None), ROW, 3),
        case(sort(Some(1)), ROW, 3),
        case(Kind::WindowRank(rank), ROW, 2),
        case(gate(v1::sink_gate::Mode::Append), ROW, 3),
        case(gate(v1::sink_gate::Mode::Changelog), ROW, 3),
    ]
}
