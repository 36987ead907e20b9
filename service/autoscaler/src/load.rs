//! Rates and shares of time between two samples of a job's counters.

use weir_common::thresholds::SATURATED;

use crate::observation::{Counters, Operator};

/// A lower load is too imprecise to divide by.
const MIN_LOAD: f64 = 0.01;
/// The assumed ratio of input to read rate of a source that is held up and reports no backlog.
const UNKNOWN_DEMAND: f64 = 2.0;
/// Bounds the ratio of input to read rate that is derived from the steps of `behind_ms`.
const MAX_DERIVED_DEMAND: f64 = 4.0;

/// The counters of all subtasks, by operator.
pub(crate) type Sample = Vec<Vec<Counters>>;

/// Shares of time are from 0 to 1, and rates are per second.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SubtaskLoad {
    pub busy: f64,
    pub external_wait: f64,
    pub backpressured: f64,
    pub rate_in: f64,
    pub rate_out: f64,
    /// The rate at which records arrive for a source. Otherwise `rate_in`.
    pub input: f64,
    /// Unread records of a source.
    pub backlog: f64,
    pub splits: Option<u32>,
    /// A source that reads whenever the job lets it.
    pub is_held_up: bool,
    /// It is held up, and `input` is a guess because its connector reports no backlog.
    pub is_input_unknown: bool,
}

impl SubtaskLoad {
    fn between(old: &Counters, new: &Counters) -> Self {
        let elapsed_ms = elapsed_ms(old, new);
        let per_ms = |of: fn(&Counters) -> u64| of(new).saturating_sub(of(old)) as f64 / elapsed_ms;
        let rate_in = per_ms(|it| it.records_in) * 1000.0;
        Self {
            busy: per_ms(|it| it.busy_ms),
            external_wait: per_ms(|it| it.external_wait_ms),
            backpressured: per_ms(|it| it.backpressured_ms),
            rate_in,
            rate_out: per_ms(|it| it.records_out) * 1000.0,
            input: rate_in,
            splits: new.splits,
            ..Self::default()
        }
    }

    fn measure_input(&mut self, old: &Counters, new: &Counters, slot_busy: f64) {
        let blocked = self.external_wait + self.backpressured;
        self.is_held_up = new.splits != Some(0) && slot_busy + blocked >= SATURATED;
        let growth_per_ms = |from: u64, to: u64| (to as f64 - from as f64) / elapsed_ms(old, new);
        if let Some((from, to)) = old.pending_records.zip(new.pending_records) {
            self.input = (self.rate_in + growth_per_ms(from, to) * 1000.0).max(0.0);
            self.backlog = to as f64;
        } else if let Some((from, to)) = old.behind_ms.zip(new.behind_ms) {
            // Seconds of the stream that are read per second.
            let progress = 1.0 - growth_per_ms(from, to);
            self.input /= progress.clamp(1.0 / MAX_DERIVED_DEMAND, MAX_DERIVED_DEMAND);
            self.backlog = self.input * to as f64 / 1000.0;
        } else if self.is_held_up {
            self.input *= UNKNOWN_DEMAND;
            self.is_input_unknown = true;
        }
    }

    /// Its load. Waiting for an external system counts, and waiting for another subtask does not.
    pub fn occupied(&self) -> f64 {
        self.busy + self.external_wait
    }
}

fn elapsed_ms(old: &Counters, new: &Counters) -> f64 {
    new.elapsed_ms().saturating_sub(old.elapsed_ms()).max(1) as f64
}

/// The load of all subtasks.
#[derive(Debug, Clone)]
pub(crate) struct Load {
    /// By operator and subtask.
    pub operators: Vec<Vec<SubtaskLoad>>,
    /// The load of the busiest slot. Its subtasks share a thread, but wait concurrently.
    pub utilization: f64,
    /// Whether the job cannot read faster.
    pub is_saturated: bool,
    /// Raises the load of a saturated job to 1 if its limit is not measured, such as the network.
    pub calibration: f64,
    /// Records per second that arrive at all sources.
    pub input: f64,
    /// Records per second that all sources read.
    pub read: f64,
    /// Unread records of all sources.
    pub backlog: f64,
    /// Whether `input` is partly a guess.
    pub is_input_unknown: bool,
}

impl Load {
    pub fn between(graph: &[Operator], old: &Sample, new: &Sample) -> Self {
        let pairs = || old.iter().zip(new).map(|(old, new)| old.iter().zip(new));
        let mut operators: Vec<Vec<_>> = pairs()
            .map(|it| {
                it.map(|(old, new)| SubtaskLoad::between(old, new))
                    .collect()
            })
            .collect();
        let slots = busy_by_slot(&operators);
        let mut sources = Vec::new();
        for ((operator, loads), counters) in graph.iter().zip(&mut operators).zip(pairs()) {
            if operator.is_source() {
                for ((load, (old, new)), busy) in loads.iter_mut().zip(counters).zip(&slots) {
                    load.measure_input(old, new, *busy);
                    sources.push(*load);
                }
            }
        }
        let occupied = operators.iter().flatten().map(SubtaskLoad::occupied);
        let utilization = highest(occupied.chain(slots)).min(1.0);
        let is_saturated = utilization >= SATURATED || sources.iter().any(|it| it.is_held_up);
        Self {
            operators,
            utilization,
            is_saturated,
            calibration: if is_saturated {
                1.0 / utilization.max(MIN_LOAD)
            } else {
                1.0
            },
            input: sources.iter().map(|it| it.input).sum(),
            read: sources.iter().map(|it| it.rate_in).sum(),
            backlog: sources.iter().map(|it| it.backlog).sum(),
            is_input_unknown: sources.iter().any(|it| it.is_input_unknown),
        }
    }

    /// Records per second that the sources would read at full load.
    pub fn capacity(&self) -> f64 {
        self.read / (self.utilization.max(MIN_LOAD) * self.calibration)
    }
}

fn busy_by_slot(operators: &[Vec<SubtaskLoad>]) -> Vec<f64> {
    let mut slots = vec![0.0; operators.iter().map(Vec::len).max().unwrap_or(0)];
    for subtasks in operators {
        for (slot, subtask) in slots.iter_mut().zip(subtasks) {
            *slot += subtask.busy;
        }
    }
    slots
}

/// 0 if there are no values.
pub(crate) fn highest(values: impl IntoIterator<Item = f64>) -> f64 {
    values.into_iter().fold(0.0, f64::max)
}
