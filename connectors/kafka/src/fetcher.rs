//! The reader's side of the consumer. The slot takes the records, and a [`worker`] thread does the periodic work.

mod intake;
mod worker;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crossbeam_utils::sync::{Parker, Unparker};
use parking_lot::Mutex;
use weir_connectors_api::{Established, SourceContext};
use weir_connectors_support::start_positions::Resolver;
use weir_dataflow::{Result, SlotWaker};

use self::intake::Intake;
use self::worker::{Shared, Worker};
use super::discovery::Discovery;
use super::fetch_policy::FetchPolicy;
use super::lag::Lag;
use super::outbox::Fetched;
use super::partitions::Partitions;
use super::raw_records::RawRecords;
use super::split::Split;
use super::task::Task;

pub struct Fetcher {
    shared: Arc<Shared>,
    established: Established,
    waker: SlotWaker,
    unparker: Unparker,
    thread: Option<Task<()>>,
}

impl Fetcher {
    pub fn start(
        discovery: Discovery,
        partitions: Partitions,
        lag: Lag,
        resolver: Resolver<Vec<Split>>,
        context: &SourceContext,
    ) -> Result<Self> {
        let policy = FetchPolicy::new(discovery.options.fetch, context.wait, context.buffer_bytes);
        let shared = Arc::new(Shared {
            intake: Mutex::new(Intake::new(partitions, policy.queue_bytes())),
            is_stopped: false.into(),
            is_resting: false.into(),
            commit: Mutex::default(),
            outage: Mutex::default(),
        });
        let parker = Parker::new();
        let unparker = parker.unparker().clone();
        let worker = Worker::new(discovery, lag, policy, Arc::clone(&shared), parker, context);
        let name = format!("kafka-fetch-{}", context.info.subtask);
        Ok(Self {
            shared,
            established: Established::new(&context.info),
            waker: context.waker.clone(),
            unparker,
            thread: Some(Task::spawn(&name, move || worker.run(resolver))?),
        })
    }

    /// The next part, if there is one.
    pub fn try_next(&mut self) -> Result<Option<Fetched>> {
        let mut intake = self.shared.intake.lock();
        let had_consumer = intake.consumer.is_some();
        let part = intake.next_part();
        let has_lost_consumer = had_consumer && intake.consumer.is_none();
        let is_unsettled = !intake.partitions.are_settled()
            && self.shared.is_resting.swap(false, Ordering::Relaxed);
        if has_lost_consumer || is_unsettled {
            self.unparker.unpark();
        }
        if intake.partitions.is_established {
            self.established.confirm();
        }
        if matches!(part, Ok(None)) && intake.has_work() {
            self.waker.wake();
        }
        part.map_err(|error| self.established.classify("kafka", error))
    }

    /// For a reader that leaves parts for its next poll.
    pub fn wake_slot(&self) {
        self.waker.wake();
    }

    /// The parts that follow at once, as long as `admits` accepts their records.
    pub fn take_following(&mut self, admits: impl FnMut(&RawRecords) -> bool) -> Vec<RawRecords> {
        self.shared
            .intake
            .lock()
            .partitions
            .outbox
            .pop_records(admits)
    }

    /// Tells a mistake in the options from a later failure.
    pub fn established(&self) -> &Established {
        &self.established
    }

    /// Why some partition's broker does not respond.
    pub fn outage(&self) -> Option<String> {
        self.shared.outage.lock().clone()
    }

    /// Commits these offsets to the group in the background.
    pub fn commit(&self, splits: Vec<Split>) {
        *self.shared.commit.lock() = Some(splits);
        self.unparker.unpark();
    }

    /// Ends the thread and waits for it, because the process may exit next.
    pub fn stop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Release);
        self.unparker.unpark();
        Task::finish(&mut self.thread);
    }

    /// Ends the thread without waiting for it.
    pub fn detach(&mut self) {
        self.thread = None;
        self.stop();
    }
}

impl Drop for Fetcher {
    fn drop(&mut self) {
        self.stop();
    }
}
