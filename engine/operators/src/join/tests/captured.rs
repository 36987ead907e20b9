//! A join that normalizes an input itself.

use proptest::prelude::*;

use super::*;

const PLACEHOLDER: &str = "__debezium_unavailable_value";

fn joined(is_captured: bool, memory_bytes: usize) -> Harness {
    let spec = v1::Join {
        right_primary_key: vec![0],
        stores_by_primary_key: true,
        right_captured: is_captured,
        ..spec(JoinKind::Inner, true)
    };
    let mut harness = open(spec, memory_bytes);
    harness.push(0, rows("0 a; 1 b")).unwrap();
    harness
}

proptest! {
    #[test]
    fn it_emits_what_it_would_after_a_normalization(
        batches in prop::collection::vec(prop::collection::vec((
            prop::sample::select(vec!["+I", "-U", "+U", "-D"]),
            0..3,
            prop::sample::select(vec!["x", "x", "y", "y", "null", "null", PLACEHOLDER]),
        ), 1..6), 1..10),
        memory_bytes in prop::sample::select(vec![0, MEMORY]),
    ) {
        let spec = v1::ChangelogNormalize { key_columns: vec![0], emit_update_before: true, captured: true, ..Default::default() };
        let mut normalizer = Fixture::new(Kind::ChangelogNormalize(spec), &[side()], side()).open();
        let (mut alone, mut after) = (joined(true, memory_bytes), joined(false, MEMORY));
        for events in &batches {
            let events = rows(&lines(events, |(kind, k, v)| format!("{kind} {k} {v}")));
            let outcomes = [&mut alone, &mut normalizer].into_iter().zip([1, 0]);
            let errors = outcomes.map(|(harness, input)| harness.push(input, events.clone()).err().map(|error| error.to_string()));
            let errors = Vec::from_iter(errors);
            prop_assert_eq!(&errors[0], &errors[1]);
            if errors[0].is_some() {
                break;
            }
            normalizer.take().into_iter().for_each(|changes| after.push(1, changes).unwrap());
            prop_assert_eq!(alone.rows().unwrap(), after.rows().unwrap());
        }
    }
}
