//! The order in which a subtask calls its operators.

use parking_lot::Mutex;
use weir_common::ids::CheckpointId;
use weir_dataflow::{Barrier, BarrierRole, Context, KeyedState, OpenContext, SnapshotPart};

use super::*;

type Calls = Arc<Mutex<Vec<&'static str>>>;

/// Records its calls, and leaves every batch pending.
struct Paging {
    calls: Calls,
    pending: Option<Batch>,
}

impl Operator for Paging {
    fn open(&mut self, _: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, _: &mut Context<'_>) -> Result<()> {
        self.calls.lock().push("process");
        self.pending = Some(batch);
        Ok(())
    }

    fn watermark(&mut self, watermark_ms: i64, _: &mut Context<'_>) -> Result<i64> {
        self.calls.lock().push("watermark");
        Ok(watermark_ms)
    }

    fn has_more(&self) -> bool {
        self.pending.is_some()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.calls.lock().push("emit_more");
        context.out.emit(self.pending.take().unwrap())
    }

    fn end_of_data(&mut self, _: &mut Context<'_>) -> Result<()> {
        self.calls.lock().push("end_of_data");
        Ok(())
    }

    fn snapshot(&mut self, _: CheckpointId, _: &mut Context<'_>) -> Result<SnapshotPart> {
        self.calls.lock().push("snapshot");
        Ok(SnapshotPart::default())
    }
}

/// Holds its last batch until a snapshot, like a local aggregate.
struct Buffering(Option<Batch>);

impl Operator for Buffering {
    fn open(&mut self, _: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, _: &mut Context<'_>) -> Result<()> {
        self.0 = Some(batch);
        Ok(())
    }

    fn snapshot(&mut self, _: CheckpointId, context: &mut Context<'_>) -> Result<SnapshotPart> {
        context.out.emit(self.0.take().unwrap())?;
        Ok(SnapshotPart::default())
    }
}

fn barrier() -> Barrier {
    Barrier {
        checkpoint: CheckpointId(1),
        role: BarrierRole::default(),
        ..Barrier::HANDOVER
    }
}

/// Runs `operators` and a [`Paging`] on the events, and then triggers a checkpoint. Returns the calls and the output.
fn run(
    events: Vec<SourceEvent>,
    mut operators: Vec<ChainedOperator>,
) -> (Subtask, Vec<&'static str>, Vec<String>) {
    let (mut subtask, mut receiver) = source(events, &Clock::manual(0));
    let calls = Calls::default();
    operators.push(chained(Paging {
        calls: Arc::clone(&calls),
        pending: None,
    }));
    subtask.chain = Chain::new(operators, std::mem::take(&mut subtask.chain.outputs));
    let (sender, _events) = mpsc::channel(8);
    subtask.events = sender;
    while subtask.step().unwrap() == Progress::Busy {}
    subtask.trigger(barrier()).unwrap();
    let mut output = taken(&mut receiver);
    assert!(output.pop().unwrap().starts_with("Barrier"));
    let calls = calls.lock().clone();
    (subtask, calls, output)
}

#[test]
fn a_watermark_is_repeated_after_the_output_that_it_waited_for() {
    let (_, calls, output) = run(vec![row(0, 5), SourceEvent::EndOfData], Vec::new());
    assert_eq!(
        calls.join(" "),
        "process watermark emit_more watermark watermark end_of_data snapshot"
    );
    assert_eq!(output, ["5", "w5", &format!("w{}", i64::MAX), "EndOfData"]);
}

#[test]
fn rows_that_a_snapshot_emits_precede_the_next_snapshot_and_the_barrier() {
    let (_, calls, output) = run(vec![row(0, 5)], vec![chained(Buffering(None))]);
    assert_eq!(calls, ["watermark", "process", "emit_more", "snapshot"]);
    assert_eq!(output, ["w5", "5"]);
}

#[test]
fn a_source_keeps_pending_output_and_its_barrier_behind_a_full_channel() {
    let events = (0..20).map(|time| row(0, time)).collect();
    let (mut subtask, mut receiver) = source(events, &Clock::manual(0));
    let calls = Calls::default();
    let paging = chained(Paging {
        calls: Arc::clone(&calls),
        pending: None,
    });
    subtask.chain = Chain::new(vec![paging], std::mem::take(&mut subtask.chain.outputs));
    let (sender, _events) = mpsc::channel(8);
    subtask.events = sender;
    while subtask.step().unwrap() == Progress::Busy {}
    assert!(subtask.is_emitting());
    subtask.trigger(barrier()).unwrap();
    assert!(!calls.lock().contains(&"snapshot"));
    let read = calls
        .lock()
        .iter()
        .filter(|call| **call == "process")
        .count();

    let mut output = Vec::new();
    for _ in 0..100 {
        output.extend(taken(&mut receiver));
        subtask.step().unwrap();
    }
    let mut expected =
        Vec::from_iter((0..20).flat_map(|time| [time.to_string(), format!("w{time}")]));
    expected.insert(2 * read, format!("{:?}", Element::Barrier(barrier())));
    assert_eq!(output, expected);
}

#[cfg(debug_assertions)]
#[test]
#[should_panic(expected = "Input is out of order")]
fn a_tick_after_the_end_of_the_data_is_a_bug() {
    let (mut subtask, ..) = run(vec![SourceEvent::EndOfData], Vec::new());
    subtask.chain.tick(0).unwrap();
}
