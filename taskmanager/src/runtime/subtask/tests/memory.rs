//! How a subtask keeps its operators' memory bounded.

use std::sync::atomic::{AtomicUsize, Ordering};

use weir_common::limits::CHANNEL_ELEMENTS;
use weir_dataflow::testing::{MemoryState, batch, format_rows};
use weir_dataflow::{Context, KeyedState, MemoryPool, OpenContext, Stateful};

use super::*;

/// Holds its input until the end of the data, and then emits one batch at a time.
#[derive(Default)]
struct Holding {
    batches: VecDeque<Batch>,
    ended: bool,
    releases: Arc<AtomicUsize>,
}

impl Operator for Holding {
    fn open(&mut self, _: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, _: &mut Context<'_>) -> Result<()> {
        self.batches.push_back(batch);
        Ok(())
    }

    fn end_of_data(&mut self, _: &mut Context<'_>) -> Result<()> {
        assert!(!std::mem::replace(&mut self.ended, true), "it ended twice");
        Ok(())
    }

    fn has_more(&self) -> bool {
        self.ended && !self.batches.is_empty()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        context.out.emit(self.batches.pop_front().unwrap())
    }

    fn stateful(&mut self) -> Option<&mut dyn Stateful> {
        Some(self)
    }
}

impl Stateful for Holding {
    fn state_schema(&self) -> String {
        String::new()
    }

    fn write_frozen(&mut self, _: &mut Context<'_>) -> Result<bool> {
        Ok(false)
    }

    fn release_memory(&mut self, _: &mut Context<'_>) -> Result<()> {
        self.releases.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

#[test]
fn output_at_the_end_of_the_data_waits_for_room_and_memory_is_still_released() {
    let count = 3 * CHANNEL_ELEMENTS as i64;
    let rows = (0..count).map(|time| row(0, time));
    let events = rows.chain([SourceEvent::EndOfData]).collect();
    let (mut subtask, mut receiver) = source(events, &Clock::manual(0));
    let (first, second) = (Holding::default(), Holding::default());
    let releases = Arc::clone(&first.releases);
    let outputs = std::mem::take(&mut subtask.chain.outputs);
    subtask.chain = Chain::new(vec![chained(first), chained(second)], outputs);
    let (sender, _events) = mpsc::channel(8);
    subtask.events = sender;

    let (mut seen, mut blocked) = (Vec::new(), 0);
    for _ in 0..100 {
        let before = releases.load(Ordering::Relaxed);
        if subtask.step().unwrap() != Progress::Busy {
            assert!(releases.load(Ordering::Relaxed) > before);
            blocked += usize::from(subtask.is_emitting());
            seen.extend(taken(&mut receiver));
        }
    }
    seen.retain(|element| !element.starts_with('w'));
    let expected = (0..count).map(|time| time.to_string());
    let expected: Vec<_> = expected.chain(["EndOfData".to_owned()]).collect();
    assert_eq!(seen, expected);
    assert!(blocked >= 2, "the output did not wait for the consumer");
}

#[test]
fn a_keyed_operator_returns_borrowed_memory_and_keeps_its_state() {
    const POOL_BYTES: usize = 8 << 20;
    let schema = schema(&[("k", DataType::Int64), ("v", DataType::Utf8)]);
    let spec = v1::ChangelogNormalize {
        key_columns: vec![0],
        emit_update_before: true,
        ..Default::default()
    };
    let mut operator = weir_operators::create(&v1::Operator {
        kind: Some(v1::operator::Kind::ChangelogNormalize(spec)),
        ..Default::default()
    })
    .unwrap();
    let pool = MemoryPool::new(POOL_BYTES);
    let mut opened = open_context(vec![Arc::clone(&schema)], Arc::clone(&schema), 0, 1);
    (opened.memory_bytes, opened.memory_pool) = (1, Some(Arc::clone(&pool)));
    let (mut state, mut out) = (MemoryState::new(opened.info.key_groups()), Vec::new());
    operator.open(opened, &mut state).unwrap();
    let mut context = Context {
        state: &mut state,
        out: &mut out,
        now_ms: 0,
    };
    let value = "x".repeat(1000);
    let lines: String = (0..1000).map(|key| format!("{key} {value}\n")).collect();
    let rows = batch(&schema, &lines).unwrap();
    operator.process(0, rows, &mut context).unwrap();
    operator
        .stateful()
        .unwrap()
        .release_memory(&mut context)
        .unwrap();
    assert!(pool.used_bytes() > 1_000_000, "it has not borrowed");

    let mut others: Vec<_> = (0..15).map(|_| pool.join()).collect();
    for other in &mut others {
        other.record(POOL_BYTES / 16);
    }
    operator
        .stateful()
        .unwrap()
        .release_memory(&mut context)
        .unwrap();
    assert!(pool.used_bytes() <= POOL_BYTES);
    let update = batch(&schema, "0 new").unwrap();
    operator.process(0, update, &mut context).unwrap();
    let expected = [format!("-U 0 {value}"), "+U 0 new".to_owned()];
    assert_eq!(format_rows(out.last().unwrap()).unwrap(), expected);
    drop((operator, others));
    assert_eq!(pool.used_bytes(), 0);
}
