//! How a container's memory is divided among jobs. Pure.
//!
//! The job manager places jobs by these figures, and the task manager sizes their workers by them.

use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::platform::container::PROGRAM_BYTES;
use crate::worker_settings::WorkerSettings;

/// Classes, compiled code, threads and direct buffers.
const JVM_OVERHEAD_BYTES: u64 = 256 << 20;
/// A small heap, RocksDB and exchange buffers.
const JVM_DATA_BYTES: u64 = 256 << 20;
const PYFLINK_SLOT_BYTES: u64 = 192 << 20;
const FUNCTION_WORKER_BYTES: u64 = 64 << 20;
const PLANNING_BYTES: u64 = 384 << 20;

/// Kept from jobs, so that an application on a full task manager can be updated.
pub fn planning_bytes(limit_bytes: u64) -> u64 {
    PLANNING_BYTES.min(limit_bytes / 5)
}

/// Which processes run a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Runtime {
    #[default]
    Native,
    /// Native, with this many Python workers in each slot.
    Functions(u64),
    Jvm,
    PyFlink,
}

/// What determines the memory of a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Need {
    pub runtime: Runtime,
    /// What the job has stated.
    pub slot_bytes: Option<u64>,
}

impl Need {
    pub fn of(graph: &v1::JobGraph) -> Self {
        let runtime = match &graph.hosted {
            Some(job) if job.python => Runtime::PyFlink,
            Some(_) => Runtime::Jvm,
            None => match graph
                .vertices
                .iter()
                .map(|vertex| function_workers(&vertex.chain))
                .sum::<u64>()
            {
                0 => Runtime::Native,
                workers => Runtime::Functions(workers),
            },
        };
        let slot_bytes = WorkerSettings::of(&graph.options).slot_bytes;
        Self {
            runtime,
            slot_bytes,
        }
    }

    /// At least what its workers need to start.
    pub fn stated_bytes(self, slots: usize) -> Option<u64> {
        Some(
            self.slot_bytes?
                .saturating_mul(slots as u64)
                .max(self.least_bytes(slots)),
        )
    }

    fn least_bytes(self, slots: usize) -> u64 {
        match self.runtime {
            Runtime::Native | Runtime::Functions(_) => self.overhead_bytes(slots),
            Runtime::Jvm | Runtime::PyFlink => JVM_DATA_BYTES + self.overhead_bytes(slots),
        }
    }

    /// What its workers on one task manager take before they hold any data.
    pub fn overhead_bytes(self, slots: usize) -> u64 {
        match self.runtime {
            Runtime::Native => 0,
            Runtime::Functions(workers) => FUNCTION_WORKER_BYTES * workers * slots as u64,
            Runtime::Jvm => JVM_OVERHEAD_BYTES,
            Runtime::PyFlink => JVM_OVERHEAD_BYTES + PYFLINK_SLOT_BYTES * slots as u64,
        }
    }
}

fn function_workers(operators: &[v1::Operator]) -> u64 {
    let kinds = operators.iter().flat_map(|operator| &operator.kind);
    let workers = kinds.map(|kind| match kind {
        Kind::Source(source) => function_workers(&source.python_steps),
        _ => u64::from(!kind.python_functions().is_empty()),
    });
    workers.sum()
}

/// The memory that a task manager with a limit has for jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offer {
    pub capacity_bytes: u64,
    /// `taskmanager.memory_bytes`, which only native operators and their connectors use.
    pub budget_bytes: u64,
    pub slots: usize,
}

impl Offer {
    pub fn new(limit_bytes: u64, budget_bytes: u64, slots: usize) -> Self {
        let left = limit_bytes.saturating_sub(PROGRAM_BYTES + planning_bytes(limit_bytes));
        Self {
            capacity_bytes: left.max(limit_bytes / 8),
            budget_bytes,
            slots,
        }
    }

    /// `None` if the task manager has no limit, or is too old to report it.
    pub fn reported(request: &v1::RegisterTaskManagerRequest) -> Option<Self> {
        (request.memory_capacity_bytes > 0).then_some(Self {
            capacity_bytes: request.memory_capacity_bytes,
            budget_bytes: request.memory_budget_bytes,
            slots: request.slots as usize,
        })
    }

    /// What a job with so many slots here takes of the capacity. A job that states nothing
    /// always fits an empty task manager.
    pub fn charge(self, need: Need, slots: usize) -> u64 {
        if slots == 0 {
            return 0;
        }
        let native = self.native_bytes(need, slots);
        if need.runtime == Runtime::Native {
            return native.max(need.stated_bytes(slots).unwrap_or(0));
        }
        let least = native + need.least_bytes(slots);
        match need.stated_bytes(slots) {
            Some(stated) => stated.saturating_add(native),
            None => least
                .max(self.share(self.capacity_bytes, slots))
                .min(self.capacity_bytes),
        }
    }

    /// The part of [`Self::charge`] that is for the job's workers.
    pub fn worker_bytes(self, need: Need, slots: usize) -> u64 {
        self.charge(need, slots)
            .saturating_sub(self.native_bytes(need, slots))
    }

    /// The most slots whose charge fits beside `taken_bytes`.
    pub fn fitting_slots(self, need: Need, taken_bytes: u64) -> usize {
        let free = self.capacity_bytes.saturating_sub(taken_bytes);
        (1..=self.slots)
            .take_while(|slots| self.charge(need, *slots) <= free)
            .count()
    }

    /// Whether such jobs use up the memory before the slots.
    pub fn is_large(self, need: Need) -> bool {
        self.charge(need, 1) > self.share(self.capacity_bytes, 1)
    }

    fn native_bytes(self, need: Need, slots: usize) -> u64 {
        let budget = match need.runtime {
            Runtime::Native => self.capacity_bytes,
            // The state pools shrink in favor of workers, so a large budget must not crowd them out.
            Runtime::Functions(_) => self.capacity_bytes / 2,
            Runtime::Jvm | Runtime::PyFlink => 0,
        };
        self.share(budget.min(self.budget_bytes), slots)
    }

    fn share(self, bytes: u64, slots: usize) -> u64 {
        bytes / self.slots.max(1) as u64 * slots.min(self.slots) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUNTIMES: [Runtime; 4] = [
        Runtime::Native,
        Runtime::Functions(3),
        Runtime::Jvm,
        Runtime::PyFlink,
    ];

    fn unstated(runtime: Runtime) -> Need {
        Need {
            runtime,
            slot_bytes: None,
        }
    }

    #[test]
    fn any_two_jobs_fit_the_default_pod() {
        let offer = Offer::new(2 << 30, 640 << 20, 2);
        assert_eq!(offer.capacity_bytes, 1472 << 20);
        assert!(
            RUNTIMES
                .iter()
                .all(|runtime| !offer.is_large(unstated(*runtime)))
        );
    }

    #[test]
    fn a_job_that_states_nothing_fits_any_empty_task_manager() {
        let offer = Offer::new(512 << 20, 256 << 20, 8);
        for runtime in RUNTIMES {
            assert_eq!(offer.fitting_slots(unstated(runtime), 0), 8);
        }
    }

    #[test]
    fn stated_memory_counts_for_each_slot() {
        let offer = Offer::new(2 << 30, 640 << 20, 5);
        let need = |bytes: u64| Need {
            runtime: Runtime::Functions(1),
            slot_bytes: Some(bytes),
        };
        assert_eq!(offer.worker_bytes(need(512 << 20), 2), 1 << 30);
        assert_eq!(offer.fitting_slots(need(512 << 20), 0), 2);
        assert_eq!(offer.fitting_slots(need(512 << 20), 1 << 30), 0);
        assert_eq!(offer.worker_bytes(need(512), 1), FUNCTION_WORKER_BYTES);
        assert_eq!(offer.fitting_slots(need(u64::MAX), 0), 0);
    }
}
