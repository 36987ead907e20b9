//! The tables of MATCH_RECOGNIZE: the runs of each partition, and the rows that wait for the watermark. `weir-operators`' match_recognize writes them.

use weir_dataflow::Result;
use weir_proto::v1::{self, StateEncoding};

use crate::describe::{
    Placed, VALUE_VERSION, all_fields, clock_text, constant, field, input_fields, schema_of,
    stream_table,
};

const RUNS: u32 = 0;
const PENDING: u32 = 1;

/// What must stay the same: what a run means.
pub(crate) fn match_detail(spec: &v1::MatchRecognize) -> String {
    let variables = spec.pattern.iter().map(|variable| {
        let condition = variable
            .condition
            .as_ref()
            .map_or("TRUE", |c| c.text.as_str());
        let max = variable.max.map_or("any".to_owned(), |max| max.to_string());
        let kind = if variable.greedy {
            "greedy"
        } else {
            "reluctant"
        };
        format!(
            "{} {} to {max} {kind} AS {condition}",
            variable.name, variable.min
        )
    });
    let clock = clock_text(spec.processing_time);
    format!(
        "{}, {}, within {} ms{clock}",
        variables.collect::<Vec<_>>().join("; "),
        spec.skip().as_str_name(),
        spec.within_ms
    )
}

/// The runs of a partition as bytes, and in event time the rows that wait.
pub(crate) fn match_tables(
    spec: &v1::MatchRecognize,
    placed: &Placed<'_>,
) -> Result<Vec<v1::StateTable>> {
    let input = placed.input("a MATCH_RECOGNIZE without input")?;
    let keys = input_fields(input, &spec.partition_columns)?;
    let width = keys.len();
    let mut tables = vec![v1::StateTable {
        name: "runs".to_owned(),
        number: RUNS,
        schema: schema_of(keys),
        key: vec![field(StateEncoding::RowKey, width)],
        value: vec![constant(VALUE_VERSION), field(StateEncoding::Ignored, 0)],
        key_columns: (0..width as u32).collect(),
    }];
    if !spec.processing_time {
        let (columns, keys) = (all_fields(input), &spec.partition_columns);
        tables.push(stream_table("pending", PENDING, columns, keys));
    }
    Ok(tables)
}
