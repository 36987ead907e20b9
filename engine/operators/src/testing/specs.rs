//! Short forms for the parts of a job graph that the tests of several operators need.

use weir_dataflow::testing::call;
use weir_proto::v1;

pub fn calls(texts: &[&str]) -> Vec<v1::AggregateCall> {
    texts.iter().map(|text| call(text).unwrap()).collect()
}

/// Each is a [`call`], followed by `BY offset` if it has one.
pub fn over_calls(texts: &[&str]) -> Vec<v1::OverCall> {
    let over = |text: &&str| {
        let (text, offset) = text.split_once(" BY ").unwrap_or((text, "0"));
        v1::OverCall {
            call: Some(call(text).unwrap()),
            offset: offset.parse().unwrap(),
        }
    };
    texts.iter().map(over).collect()
}

/// OVER on [`super::timed_input`], partitioned by its key and ordered by its time.
pub fn over_spec(rows: bool, preceding: Option<i64>, calls: &[&str]) -> v1::OverAggregate {
    v1::OverAggregate {
        partition_columns: vec![0],
        time_column: 1,
        rows,
        preceding,
        calls: over_calls(calls),
        ..Default::default()
    }
}

/// A window on column 1.
pub fn window(kind: v1::WindowKind, size_ms: i64, slide_ms: i64) -> v1::WindowSpec {
    v1::WindowSpec {
        kind: kind.into(),
        size_ms,
        slide_ms,
        time_column: 1,
        ..Default::default()
    }
}

/// Groups by column 0, and appends the start and the end of the window.
pub fn window_spec(window: v1::WindowSpec, aggregates: &[&str]) -> v1::WindowAggregate {
    v1::WindowAggregate {
        window: Some(window),
        key_columns: vec![0],
        aggregates: calls(aggregates),
        window_properties: vec!["window_start".into(), "window_end".into()],
        ..Default::default()
    }
}

/// Groups by column 0.
pub fn group_spec(aggregates: &[&str], retracts: bool) -> v1::GroupAggregate {
    v1::GroupAggregate {
        key_columns: vec![0],
        aggregates: calls(aggregates),
        input_retracts: retracts,
        emit_update_before: true,
        ..Default::default()
    }
}

/// Joins on column 0 of both inputs.
pub fn join_spec(kind: v1::JoinKind, retracts: bool) -> v1::Join {
    v1::Join {
        kind: kind.into(),
        left_keys: vec![0],
        right_keys: vec![0],
        null_safe: vec![false],
        left_retracts: retracts,
        right_retracts: retracts,
        ..Default::default()
    }
}

/// Joins three inputs on column 0.
pub fn multi_join_spec(retracts: bool) -> v1::MultiJoin {
    let input = v1::multi_join::Input {
        keys: vec![0],
        retracts,
        ..Default::default()
    };
    v1::MultiJoin {
        inputs: vec![input; 3],
        null_safe: vec![false],
        ..Default::default()
    }
}

/// Either `DESC NULLS LAST` or `ASC NULLS FIRST`.
pub fn order_by(column: u32, descending: bool) -> v1::SortColumn {
    v1::SortColumn {
        column,
        descending,
        nulls_first: !descending,
    }
}

/// Joins on column 0. Both inputs have their window in the columns `start` and `end`.
pub fn window_join_spec(kind: v1::JoinKind, start: u32, end: u32) -> v1::WindowJoin {
    v1::WindowJoin {
        kind: kind.into(),
        left_keys: vec![0],
        right_keys: vec![0],
        left_window_start: start,
        left_window_end: end,
        right_window_start: start,
        right_window_end: end,
        ..Default::default()
    }
}
