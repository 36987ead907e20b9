//! How far the splits of a generator go in the replay of a backfill.

use std::collections::HashMap;

/// A paced table counts as existing if it is generated within this time.
const SHORT_SECONDS: u64 = 60;

/// The number of the first row that each split does not generate.
pub(crate) enum Limit {
    None,
    /// By split. The others generate nothing.
    Rows(HashMap<u32, u64>),
}

impl Limit {
    /// For a table that the application has not read. Only a short one, such as VALUES, has rows before the job starts.
    pub(crate) fn existing(rows: Option<u64>, rows_per_second: u64) -> Self {
        if rows.is_some_and(|rows| rows <= rows_per_second.saturating_mul(SHORT_SECONDS)) {
            Self::None
        } else {
            Self::Rows(HashMap::new())
        }
    }

    pub(crate) fn of(&self, split: u32) -> u64 {
        match self {
            Self::None => u64::MAX,
            Self::Rows(rows) => rows.get(&split).copied().unwrap_or(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, SchemaRef};
    use bytes::Bytes;
    use weir_connectors_api::replay::Replayable;
    use weir_connectors_api::testing::{source, source_context};
    use weir_dataflow::SourceEvent;
    use weir_dataflow::schema::encode_schema;
    use weir_dataflow::testing::{format_rows, schema};
    use weir_proto::v1;

    use crate::factory::CONNECTORS;

    const SEQUENCE: &[(&str, &str)] = &[
        ("rows-per-second", "10000000"),
        ("fields.event_type.kind", "sequence"),
        ("fields.event_type.start", "1"),
        ("fields.event_type.end", "1000000"),
    ];

    fn table() -> SchemaRef {
        schema(&[("event_type", DataType::Int32)])
    }

    /// The rows and the state of all subtasks, after they have reached the limit or, without one, emitted some rows.
    fn run(
        spec: &v1::Source,
        parallelism: u32,
        state: &[Bytes],
        limit: Option<&[Bytes]>,
    ) -> (Vec<String>, Vec<Bytes>) {
        let (mut rows, mut items) = (Vec::new(), Vec::new());
        for subtask in 0..parallelism {
            let mut context = source_context(table(), subtask, parallelism, state);
            context.replay = limit.map(|items| v1::SourceReplay {
                limit: Some(v1::SourcePositions {
                    items: items.to_vec(),
                }),
                ..Default::default()
            });
            let mut reader = CONNECTORS.open_source(spec, context).unwrap();
            let before = rows.len();
            while limit.is_some() || rows.len() == before {
                match reader.poll().unwrap() {
                    SourceEvent::Batch { batch, .. } => rows.extend(format_rows(&batch).unwrap()),
                    SourceEvent::Pending if reader.has_reached_limit() => break,
                    SourceEvent::Pending | SourceEvent::SplitStarted(_) => {}
                    other => panic!("{other:?}"),
                }
            }
            items.extend(reader.snapshot(1).unwrap());
        }
        rows.sort();
        items.sort();
        (rows, items)
    }

    #[test]
    fn rounds_repeat_the_rows_at_another_parallelism() {
        for spec in [source("datagen", SEQUENCE), source("nexmark", &[])] {
            let mut state = Vec::new();
            for _ in 0..2 {
                let original = run(&spec, 3, &state, None);
                assert!(
                    run(&spec, 2, &state, Some(&original.1)) == original,
                    "{}",
                    spec.connector
                );
                state = original.1;
            }
        }
    }

    #[test]
    fn only_sequences_are_repeatable() {
        let with_nulls = [SEQUENCE, &[("fields.event_type.null-rate", "0.5")]].concat();
        for (options, expected) in [
            (SEQUENCE, Replayable::Exactly),
            (&with_nulls[..], Replayable::Approximately),
            (&[][..], Replayable::Approximately),
        ] {
            let mut spec = source("datagen", options);
            spec.read_schema = encode_schema(&table());
            assert_eq!(CONNECTORS.replayable(&spec), expected);
        }
    }
}
