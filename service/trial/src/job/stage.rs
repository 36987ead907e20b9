//! One operator's turn: the rows of its inputs, then their watermark, then their end.

use std::time::Duration;

use arrow::datatypes::SchemaRef;
use weir_dataflow::held::lifecycle::{self, Agreement};
use weir_dataflow::row_problems::{DeadLetter, RowProblems};
use weir_dataflow::testing::Harness;
use weir_dataflow::{Batch, OperatorInfo, Result};
use weir_operators::source::{SourceOperator, SourceStatus};

/// A function's worker wakes the thread sooner. Its supervisor limits the whole wait.
const PAUSE: Duration = Duration::from_millis(50);

pub(super) enum Work {
    Source(Box<SourceOperator>),
    Operator(Box<Harness>),
    /// Emits what all earlier stages have dropped.
    DeadLetters {
        problems: RowProblems,
        schema: SchemaRef,
    },
}

pub(super) struct Input {
    pub stage: usize,
    pub port: usize,
    /// It is the table of a processing-time temporal join, whose watermark does not count.
    pub is_table: bool,
}

pub(super) struct Stage {
    pub work: Work,
    /// The stage of the dead letters has none.
    info: Option<OperatorInfo>,
    inputs: Vec<Input>,
    /// Of the latest turn.
    output: Vec<Batch>,
    input_watermark_ms: i64,
    watermark_ms: i64,
    now_ms: i64,
    is_idle: bool,
    has_ended: bool,
}

impl Stage {
    pub fn new(work: Work, info: Option<OperatorInfo>, mut inputs: Vec<Input>) -> Self {
        // As at a start, the table comes first.
        inputs.sort_by_key(|input| !input.is_table);
        Self {
            work,
            info,
            inputs,
            output: Vec::new(),
            input_watermark_ms: i64::MIN,
            watermark_ms: i64::MIN,
            now_ms: 0,
            is_idle: false,
            has_ended: false,
        }
    }

    /// `earlier` have had their turn.
    pub fn run(&mut self, earlier: &[Self], now_ms: i64) -> Result<()> {
        self.output.clear();
        match &mut self.work {
            _ if self.has_ended => {}
            Work::Source(source) => {
                self.has_ended = drain(source, &mut self.output, now_ms)?;
                let watermark_ms = source.take_watermark(now_ms).or(source.watermark());
                self.watermark_ms = watermark_ms.unwrap_or(i64::MIN);
                self.is_idle = source.is_idle(now_ms);
            }
            Work::DeadLetters { problems, schema } => {
                self.output = DeadLetter::batches(&problems.take_dead_letters(), schema)?;
                self.has_ended = earlier.iter().all(|stage| stage.has_ended);
            }
            Work::Operator(operator) => {
                if std::mem::replace(&mut self.now_ms, now_ms) != now_ms {
                    operator.tick(now_ms)?;
                }
                let mut open = Vec::new();
                for input in &self.inputs {
                    let stage = &earlier[input.stage];
                    for batch in &stage.output {
                        process(operator, input.port, batch.clone())?;
                    }
                    open.extend((!stage.has_ended && !input.is_table).then_some(stage));
                }
                let has_table = self.inputs.iter().any(|input| input.is_table);
                if has_table {
                    operator.table_loaded()?;
                }
                self.has_ended = (self.inputs.iter()).all(|input| earlier[input.stage].has_ended);
                let final_ms = (has_table && open.is_empty()).then_some(i64::MAX);
                // Waiting rows may have held the last one back.
                if let Some(watermark_ms) = watermark(&open).or(final_ms)
                    && (watermark_ms > self.input_watermark_ms || has_table)
                {
                    self.input_watermark_ms = self.input_watermark_ms.max(watermark_ms);
                    self.watermark_ms = operator.watermark(self.input_watermark_ms)?;
                }
                // Releases what is buffered only for throughput.
                operator.tick(now_ms)?;
                self.is_idle = open.iter().all(|stage| stage.is_idle) && !operator.is_waiting();
                if self.has_ended && operator.is_waiting() {
                    operator.idle()?;
                }
                if self.has_ended {
                    operator.end()?;
                } else if self.is_idle {
                    operator.idle()?;
                }
                self.output = operator.take();
            }
        }
        if self.has_ended {
            self.decide(Agreement::End)?;
        }
        Ok(())
    }

    pub fn decide(&self, agreement: Agreement) -> Result<()> {
        let info = self.info.as_ref();
        info.map_or(Ok(()), |info| lifecycle::decide(info, agreement))
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        match &mut self.work {
            Work::Source(source) => source.close(),
            Work::Operator(operator) => operator.close(),
            Work::DeadLetters { .. } => {}
        }
    }
}

/// Idle inputs hold nothing back.
fn watermark(inputs: &[&Stage]) -> Option<i64> {
    let active = inputs.iter().filter(|stage| !stage.is_idle);
    let slowest = active.map(|stage| stage.watermark_ms).min();
    slowest.or_else(|| inputs.iter().map(|stage| stage.watermark_ms).max())
}

/// Returns whether the source has ended.
fn drain(source: &mut SourceOperator, output: &mut Vec<Batch>, now_ms: i64) -> Result<bool> {
    loop {
        match source.poll(output, now_ms)? {
            SourceStatus::Emitted => {}
            SourceStatus::Pending if source.waits_for_python() => std::thread::park_timeout(PAUSE),
            SourceStatus::Pending => return Ok(false),
            SourceStatus::EndOfData => return Ok(true),
        }
    }
}

fn process(operator: &mut Harness, port: usize, batch: Batch) -> Result<()> {
    operator.push(port, batch)?;
    while !operator.finish_batch()? {
        std::thread::park_timeout(PAUSE);
    }
    Ok(())
}
