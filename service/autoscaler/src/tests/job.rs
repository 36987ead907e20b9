//! A source and a keyed operator with a sink, simulated second by second.
//!
//! Unlike the policy's model, it has queues, uneven key groups, a fixed overhead per slot, costs
//! that grow with the parallelism, noise, a sink that hides its load, and rescales that take time.

use crate::{Counters, Operator};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::topic::Partition;

const KEY_GROUPS: usize = 128;
/// The share of a thread that a slot uses without any records.
const OVERHEAD: f64 = 0.02;
/// Each further subtask makes a record this much more expensive.
const SHUFFLE_COST: f64 = 0.01;
/// New slots are paid for from the request, and are ready after this many seconds.
const PROVISIONING: u64 = 10;
/// Seconds without processing at a rescale.
const PAUSE: u64 = 2;
/// After a rescale, records cost `COLD_COST` times as much for this many seconds.
const COLD: u64 = 20;
const COLD_COST: f64 = 1.3;

/// How the source reports its backlog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connector {
    Kafka,
    Kinesis,
    Other,
}

/// The properties of a job that do not change.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub connector: Connector,
    pub partitions: usize,
    /// Seconds of CPU per record.
    pub source_cost: f64,
    pub operator_cost: f64,
    /// The keyed operator runs as one subtask.
    pub is_global: bool,
    /// The sink's `sink.rows-per-second`.
    pub declared_limit: Option<u64>,
}

impl Default for Shape {
    /// About 2,400 records per second and slot.
    fn default() -> Self {
        Self {
            connector: Connector::Kafka,
            partitions: 64,
            source_cost: 100e-6,
            operator_cost: 300e-6,
            is_global: false,
            declared_limit: None,
        }
    }
}

/// The world during one second. Rates are per second.
#[derive(Debug, Clone, Copy)]
pub struct Conditions {
    pub input: f64,
    /// The shares of all records that have one key, and that go to one partition.
    pub hot_key: f64,
    pub hot_partition: f64,
    pub sink_limit: f64,
    pub sink_limit_per_subtask: f64,
    /// The last slot's task manager sends no metrics.
    pub is_silent: bool,
    /// The last slot's task manager repeats its previous metrics.
    pub is_frozen: bool,
}

impl Conditions {
    pub fn input(input: f64) -> Self {
        Self {
            input,
            hot_key: 0.0,
            hot_partition: 0.0,
            sink_limit: f64::MAX,
            sink_limit_per_subtask: f64::MAX,
            is_silent: false,
            is_frozen: false,
        }
    }
}

/// One slot during one second.
struct Slot {
    unread: f64,
    /// Its share of the keyed operator's records.
    keys: f64,
    /// The factor on the cost of a record.
    slowness: f64,
}

pub struct Job {
    shape: Shape,
    random: StdRng,
    partitions: Vec<Partition>,
    key_groups: Vec<f64>,
    /// Of the source and the keyed operator, by slot.
    counters: Vec<[Counters; 2]>,
    started: u64,
    /// The next parallelism and when it takes effect.
    rescale: Option<(u32, u64)>,
    pub now: u64,
    pub attempt: u64,
    /// Of the busiest slot in the last second.
    pub cpu: f64,
}

impl Job {
    pub fn new(shape: Shape, parallelism: u32, seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let weights: Vec<f64> = (0..KEY_GROUPS)
            .map(|_| random.random_range(0.8..1.2))
            .collect();
        let total: f64 = weights.iter().sum();
        Self {
            shape,
            random,
            partitions: vec![Partition::default(); shape.partitions],
            key_groups: weights.iter().map(|it| it / total).collect(),
            counters: vec![Default::default(); parallelism as usize],
            started: 0,
            rescale: None,
            now: 0,
            attempt: 1,
            cpu: 0.0,
        }
    }

    pub fn parallelism(&self) -> u32 {
        self.counters.len() as u32
    }

    /// Including those that are being provisioned.
    pub fn paid_slots(&self) -> u32 {
        self.parallelism().max(self.rescale.map_or(0, |(to, _)| to))
    }

    pub fn is_rescaling(&self) -> bool {
        self.rescale.is_some()
    }

    pub fn rescale(&mut self, to: u32) {
        let delay = if to > self.parallelism() {
            PROVISIONING
        } else {
            1
        };
        self.rescale = Some((to, self.now + delay));
    }

    pub fn lag_seconds(&self) -> u64 {
        let lags = self.partitions.iter().map(|it| it.lag_seconds(self.now));
        lags.max().unwrap_or(0)
    }

    /// Simulates one second.
    pub fn advance(&mut self, conditions: &Conditions) {
        self.now += 1;
        if let Some((to, _)) = self.rescale.take_if(|(_, at)| *at <= self.now) {
            self.counters = vec![Default::default(); to as usize];
            (self.started, self.attempt) = (self.now, self.attempt + 1);
        }
        let input = conditions.input * self.random.random_range(0.9..1.1);
        let even = input * (1.0 - conditions.hot_partition) / self.partitions.len() as f64;
        let rounding: f64 = self.random.random();
        for (index, partition) in self.partitions.iter_mut().enumerate() {
            let hot = if index == 0 {
                input * conditions.hot_partition
            } else {
                0.0
            };
            partition.append(self.now, (even + hot + rounding) as u64);
        }
        self.cpu = 0.0;
        if self.now >= self.started + PAUSE {
            self.process(conditions);
        }
    }

    fn slots(&mut self, conditions: &Conditions) -> Vec<Slot> {
        let count = self.counters.len();
        let cold = if self.now < self.started + COLD {
            COLD_COST
        } else {
            1.0
        };
        let slowness = cold * (1.0 + SHUFFLE_COST * (count - 1) as f64);
        let slot = |_| Slot {
            unread: 0.0,
            keys: 0.0,
            slowness: slowness * self.random.random_range(0.92..1.08),
        };
        let mut slots: Vec<_> = (0..count).map(slot).collect();
        for (index, partition) in self.partitions.iter().enumerate() {
            slots[index % count].unread += partition.unread as f64;
        }
        let keyed = if self.shape.is_global { 1 } else { count };
        for (group, weight) in self.key_groups.iter().enumerate() {
            slots[group * keyed / KEY_GROUPS].keys += weight * (1.0 - conditions.hot_key);
        }
        slots[0].keys += conditions.hot_key;
        slots
    }

    /// What each source subtask reads if backpressure lets none read more than `level`.
    fn reads(&self, slots: &[Slot], level: f64) -> impl Iterator<Item = f64> {
        let cost = self.shape.source_cost;
        slots
            .iter()
            .map(move |it| it.unread.min(level).min(0.9 / (cost * it.slowness)))
    }

    fn is_feasible(&self, slots: &[Slot], level: f64, conditions: &Conditions) -> bool {
        let total: f64 = self.reads(slots, level).sum();
        let fits = |(slot, read): (&Slot, f64)| {
            let keyed = total * slot.keys;
            let cpu = read * self.shape.source_cost + keyed * self.shape.operator_cost;
            cpu * slot.slowness <= 1.0 - OVERHEAD && keyed <= conditions.sink_limit_per_subtask
        };
        total <= conditions.sink_limit && slots.iter().zip(self.reads(slots, level)).all(fits)
    }

    fn highest_level(&self, slots: &[Slot], conditions: &Conditions) -> f64 {
        let (mut low, mut high) = (0.0, 1.0 / self.shape.source_cost);
        if self.is_feasible(slots, high, conditions) {
            return high;
        }
        while high - low > 0.5 {
            let middle = f64::midpoint(low, high);
            match self.is_feasible(slots, middle, conditions) {
                true => low = middle,
                false => high = middle,
            }
        }
        low
    }

    fn process(&mut self, conditions: &Conditions) {
        let slots = self.slots(conditions);
        let reads: Vec<f64> = self
            .reads(&slots, self.highest_level(&slots, conditions))
            .collect();
        let total: f64 = reads.iter().sum();
        for (index, (slot, read)) in slots.iter().zip(reads).enumerate() {
            let keyed = total * slot.keys;
            let source_busy = read * self.shape.source_cost * slot.slowness + OVERHEAD;
            let operator_busy = keyed * self.shape.operator_cost * slot.slowness;
            self.cpu = self.cpu.max(source_busy + operator_busy);
            let is_sink_full = total >= 0.98 * conditions.sink_limit
                || keyed >= 0.98 * conditions.sink_limit_per_subtask;
            let taken = self.take(index, read / slot.unread.max(1.0));
            let [source, operator] = &mut self.counters[index];
            source.records_in += taken;
            source.records_out += taken;
            operator.records_in += keyed as u64;
            let rest_ms = spend(source, source_busy);
            match read < slot.unread {
                true => source.backpressured_ms += rest_ms,
                false => source.idle_ms += rest_ms,
            }
            let rest_ms = spend(operator, operator_busy);
            match is_sink_full {
                true => operator.external_wait_ms += rest_ms,
                false => operator.idle_ms += rest_ms,
            }
        }
    }

    /// Reads this share of the unread records in a subtask's partitions.
    fn take(&mut self, subtask: usize, share: f64) -> u64 {
        let own = self
            .partitions
            .iter_mut()
            .skip(subtask)
            .step_by(self.counters.len());
        own.map(|partition| {
            let records = (partition.unread as f64 * share).round() as u64;
            partition.read(records);
            records
        })
        .sum()
    }

    fn source_counters(&self, subtask: usize) -> Counters {
        let own = || {
            self.partitions
                .iter()
                .skip(subtask)
                .step_by(self.counters.len())
        };
        let behind_ms = own().map(|it| it.lag_seconds(self.now) * 1000).max();
        let connector = self.shape.connector;
        Counters {
            pending_records: (connector == Connector::Kafka)
                .then(|| own().map(|it| it.unread).sum()),
            behind_ms: behind_ms.filter(|_| connector == Connector::Kinesis),
            splits: (connector != Connector::Other).then(|| own().count() as u32),
            ..self.counters[subtask][0]
        }
    }

    /// The metrics as the task managers would report them.
    pub fn operators(&self) -> Vec<Operator> {
        let is_up = self.now >= self.started + PAUSE;
        let slots = self.counters.len();
        let keyed = self
            .counters
            .iter()
            .take(if self.shape.is_global { 1 } else { slots });
        let source = Operator {
            name: "Source: in".to_owned(),
            is_scalable: true,
            subtasks: (0..slots)
                .map(|it| is_up.then(|| self.source_counters(it)))
                .collect(),
            ..Operator::default()
        };
        let operator = Operator {
            name: "Aggregate".to_owned(),
            inputs: vec![0],
            is_forwarded: false,
            is_scalable: !self.shape.is_global,
            is_hosted: false,
            waits_for: Some("Sink: out".to_owned()),
            rate_limit: self.shape.declared_limit,
            subtasks: keyed.map(|it| is_up.then_some(it[1])).collect(),
        };
        vec![source, operator]
    }
}

/// Adds the busy share of one second, and returns the remaining milliseconds.
fn spend(counters: &mut Counters, busy: f64) -> u64 {
    let busy_ms = ((busy * 1000.0).round() as u64).min(1000);
    counters.busy_ms += busy_ms;
    1000 - busy_ms
}
