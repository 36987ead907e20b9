//! The thread that drives the consumer and passes records to the reader through a bounded queue.
//!
//! It never waits for a broker. Requests run on threads of their own, so an unresponsive broker does not delay the records of the others.

mod receive;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, SendTimeoutError, Sender, TryRecvError, bounded};
use parking_lot::Mutex;
use rdkafka::Offset;
use weir_connectors_api::{Established, SourceContext};
use weir_connectors_support::start_positions::Resolver;
use weir_dataflow::{Error, Result, SlotWaker};

use super::consumer::{Consumer, Partition, Position};
use super::discovery::{Discovery, Found, TOPIC_TIMEOUT};
use super::fetch_policy::{FetchPolicy, Statistics};
use super::lag::Lag;
use super::offsets;
use super::options::Stop;
use super::outbox::Fetched;
use super::partitions::Partitions;
use super::split::Split;
use super::task::{Task, thread_failed};

/// The reader's queue holds one bundle of parts for so many bytes of librdkafka's.
const BYTES_PER_BUNDLE: usize = 2 << 20;
/// The interval of the periodic work. Records never wait for it.
const TICK: Duration = Duration::from_millis(50);
/// The same while all partitions are served and no request is running.
const QUIET_TICK: Duration = Duration::from_millis(500);
/// How often the end offsets are looked up under backpressure. The autoscaler derives the input rate from them.
const ENDS_INTERVAL: Duration = Duration::from_secs(1);
/// How often the brokers are asked about partitions that are not being fetched because of errors.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
struct Shared {
    is_stopped: AtomicBool,
    /// The offsets to commit to the group. Newer ones replace them.
    commit: Mutex<Option<Vec<Split>>>,
    outage: Mutex<Option<String>>,
    consumer: Mutex<Weak<Consumer>>,
}

impl Shared {
    /// Ends the thread's wait for records.
    fn interrupt(&self) {
        // The lock keeps this thread from becoming the last owner, which would have to close the connections.
        let current = self.consumer.lock();
        if let Some(consumer) = current.upgrade() {
            consumer.records.interrupt();
        }
    }
}

/// The reader's handle of the thread.
pub struct Fetcher {
    parts: Receiver<Result<Vec<Fetched>>>,
    bundle: std::vec::IntoIter<Fetched>,
    shared: Arc<Shared>,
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
        let (sender, parts) = bounded(policy.queue_bytes().div_ceil(BYTES_PER_BUNDLE));
        let shared = Arc::<Shared>::default();
        let now = Instant::now();
        let worker = Worker {
            discovery: Arc::new(discovery),
            partitions,
            lag,
            policy,
            learned_brokers: Vec::new(),
            awaited_messages: 0,
            parts: sender,
            shared: Arc::clone(&shared),
            waker: context.waker.clone(),
            established: Established::new(&context.info),
            discovering: None,
            measuring: None,
            probing: None,
            probed_at: now,
            unanswered_since: None,
            committing: None,
            retiring: None,
            discovered_at: Some(now),
            listed_at: now,
            served_at: now,
            is_stall_logged: false,
            ends_at: now,
            committed_at: now,
            missing_since: None,
        };
        let name = format!("kafka-fetch-{}", context.info.subtask);
        let thread = Some(Task::spawn(&name, move || worker.run(resolver))?);
        Ok(Self {
            parts,
            bundle: Default::default(),
            shared,
            thread,
        })
    }

    /// The next part, if there is one.
    pub fn try_next(&mut self) -> Result<Option<Fetched>> {
        if let Some(part) = self.bundle.next() {
            return Ok(Some(part));
        }
        match self.parts.try_recv() {
            Ok(bundle) => {
                self.bundle = bundle?.into_iter();
                Ok(self.bundle.next())
            }
            Err(TryRecvError::Empty) => Ok(None),
            Err(TryRecvError::Disconnected) => Err(thread_failed()),
        }
    }

    /// Why some partition's broker does not respond.
    pub fn outage(&self) -> Option<String> {
        self.shared.outage.lock().clone()
    }

    /// Commits these offsets to the group in the background.
    pub fn commit(&self, splits: Vec<Split>) {
        *self.shared.commit.lock() = Some(splits);
        self.shared.interrupt();
    }

    /// Ends the thread and waits for it, because the process may exit next.
    pub fn stop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Release);
        self.shared.interrupt();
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

type Ends = Vec<(Partition, Position)>;

struct Worker {
    discovery: Arc<Discovery>,
    partitions: Partitions,
    lag: Lag,
    policy: FetchPolicy,
    /// A new consumer also tries these, because the table's bootstrap servers may be down by then.
    learned_brokers: Vec<String>,
    /// Messages that must be taken before a partition is paused, which discards its prefetched ones.
    awaited_messages: usize,
    parts: Sender<Result<Vec<Fetched>>>,
    shared: Arc<Shared>,
    waker: SlotWaker,
    established: Established,
    discovering: Option<Task<Result<Found>>>,
    measuring: Option<Task<Result<Ends>>>,
    /// Finds out whether the leaders of all partitions respond.
    probing: Option<Task<bool>>,
    probed_at: Instant,
    unanswered_since: Option<Instant>,
    committing: Option<Task<()>>,
    /// Closes the previous consumer.
    retiring: Option<Task<()>>,
    /// When new partitions were last looked for. `None` makes that due.
    discovered_at: Option<Instant>,
    /// When the topics were last listed for any reason.
    listed_at: Instant,
    /// When all partitions were last served, or backpressure explained why not.
    served_at: Instant,
    is_stall_logged: bool,
    /// When the ends of the partitions were last known to be current.
    ends_at: Instant,
    committed_at: Instant,
    missing_since: Option<Instant>,
}

impl Worker {
    fn run(mut self, resolver: Resolver<Vec<Split>>) {
        let mut resolver = Some(resolver);
        // librdkafka cannot read a recreated topic whose leader epochs are lower than the old ones, nor change its fetch size.
        // Both take a new consumer.
        loop {
            let options = &self.discovery.options;
            let consumer = match Consumer::open(options, &mut self.policy, &self.learned_brokers) {
                Ok(consumer) => Arc::new(consumer),
                Err(error) => return self.fail(error),
            };
            *self.shared.consumer.lock() = Arc::downgrade(&consumer);
            let result = match resolver.take() {
                Some(resolver) => self.begin(&consumer, resolver),
                None => Ok(()),
            };
            let result = result.and_then(|()| self.fetch(&consumer));
            let has_failed = result.map_err(|error| self.fail(error)).is_err();
            consumer.cancel();
            *self.shared.consumer.lock() = Weak::new();
            if has_failed || self.is_stopped() {
                return self.close(&consumer);
            }
            self.retire(consumer);
        }
    }

    /// Prepares for the next consumer without waiting for any broker.
    fn retire(&mut self, consumer: Arc<Consumer>) {
        self.partitions.restart();
        if self.discovering.take().is_some() {
            self.discovered_at = None;
        }
        (self.measuring, self.probing) = (None, None);
        // If no thread can be started, the consumer is closed here.
        self.retiring = Task::spawn("kafka-close", move || drop(consumer)).ok();
    }

    fn is_stopped(&self) -> bool {
        self.shared.is_stopped.load(Ordering::Acquire)
    }

    fn fail(&self, error: Error) {
        if self.partitions.is_established {
            self.established.confirm();
        }
        let mut part = Err(self.established.classify("kafka", error));
        while let Err(SendTimeoutError::Timeout(unsent)) = self.parts.send_timeout(part, TICK)
            && !self.is_stopped()
        {
            part = unsent;
        }
        self.waker.wake();
    }

    fn close(&mut self, consumer: &Consumer) {
        Task::finish(&mut self.committing);
        // A job ends right after its last checkpoint.
        if let Some(splits) = self.next_commit(true) {
            consumer.commit(&splits);
        }
        Task::finish(&mut self.discovering);
        Task::finish(&mut self.measuring);
        Task::finish(&mut self.probing);
        Task::finish(&mut self.retiring);
    }

    fn is_discovery_periodic(&self) -> bool {
        let options = &self.discovery.options;
        !options.discovery_interval.is_zero() && options.stop == Stop::Never
    }

    /// Resolves the initial splits.
    fn begin(&mut self, consumer: &Arc<Consumer>, resolver: Resolver<Vec<Split>>) -> Result<()> {
        let (discovery, client) = (Arc::clone(&self.discovery), Arc::clone(consumer));
        self.discovering = Some(Task::spawn("kafka-discover", move || {
            discovery.at_start(&client)
        })?);
        let mut topic_ids = HashMap::new();
        while !self.is_stopped() {
            topic_ids.extend(consumer.serve_events()?);
            if let Some(found) = Task::poll(&mut self.discovering, TICK)? {
                let Found {
                    mut splits,
                    has_more,
                    ..
                } = found?;
                topic_ids.extend(consumer.serve_events()?);
                // The start positions have the IDs, so that a later replay recognizes a recreated topic.
                for split in splits.iter_mut().filter(|split| split.topic_id.is_none()) {
                    split.topic_id = topic_ids.get(&split.topic).cloned();
                }
                resolver.resolve(splits.clone());
                self.identify(topic_ids)?;
                // It precedes the splits, or a source that has ended would briefly seem to wait at its limit.
                if !self.is_discovery_periodic() && !has_more {
                    self.partitions.outbox.push(Fetched::NoMoreSplits);
                }
                self.partitions.add(splits, &self.discovery.restored)?;
                break;
            }
        }
        Ok(())
    }

    /// Returns whether a topic was recreated.
    fn identify(&mut self, topic_ids: impl IntoIterator<Item = (String, String)>) -> Result<bool> {
        let mut is_recreated = false;
        for (topic, id) in topic_ids {
            is_recreated |= self.partitions.identify(topic, id)?;
        }
        Ok(is_recreated)
    }

    /// Runs until the reader stops or the consumer has to be replaced.
    fn fetch(&mut self, consumer: &Arc<Consumer>) -> Result<()> {
        let mut next_tick = Instant::now();
        self.served_at = next_tick;
        let mut ticked_at = next_tick;
        while !self.is_stopped() {
            let now = Instant::now();
            if !self.is_quiet() {
                next_tick = next_tick.min(ticked_at + TICK);
            }
            if now >= next_tick {
                if self.needs_other_settings(consumer) {
                    break;
                }
                self.tick(consumer)?;
                let is_quiet = self.served_at >= now && self.is_quiet();
                (ticked_at, next_tick) = (now, now + if is_quiet { QUIET_TICK } else { TICK });
            }
            let is_recreated = if self.partitions.outbox.is_empty() {
                self.receive(consumer, next_tick - now)?
            } else {
                self.send();
                self.identify(consumer.serve_events()?)?
            };
            if is_recreated {
                // The new topic may have more partitions.
                self.discovered_at = None;
                break;
            }
        }
        Ok(())
    }

    fn is_quiet(&self) -> bool {
        let auto_commit = self.discovery.options.auto_commit;
        self.discovering.is_none()
            && self.measuring.is_none()
            && self.probing.is_none()
            && self.shared.commit.lock().is_none()
            && auto_commit.is_none_or(|interval| interval >= QUIET_TICK)
            && self.partitions.are_settled()
    }

    fn needs_other_settings(&mut self, consumer: &Consumer) -> bool {
        let statistics = consumer.take_statistics();
        let addresses = statistics.as_ref().map(Statistics::broker_addresses);
        if let Some(addresses) = addresses.filter(|addresses| !addresses.is_empty()) {
            self.learned_brokers = addresses;
        }
        let has_changed = self.partitions.has_failed_to_decompress
            && self.policy.accept_huge_batches()
            || statistics.is_some_and(|statistics| self.policy.observe(statistics));
        if has_changed {
            tracing::debug!(policy = ?self.policy, "kafka: reconnecting with another fetch size");
        }
        has_changed
    }

    fn send(&mut self) {
        let bundle = self.partitions.outbox.pop_bundle();
        match self.parts.send_timeout(Ok(bundle), TICK) {
            Err(SendTimeoutError::Timeout(Ok(unsent))) => {
                self.partitions.outbox.put_back(unsent);
                self.served_at = Instant::now();
            }
            _ => self.waker.wake(),
        }
    }

    fn tick(&mut self, consumer: &Arc<Consumer>) -> Result<()> {
        self.discover(consumer)?;
        self.measure(consumer)?;
        self.probe(consumer)?;
        self.partitions.check_limits(consumer)?;
        self.partitions.apply(consumer)?;
        match self.partitions.update_ends(consumer) {
            None => (self.served_at, self.is_stall_logged) = (Instant::now(), false),
            Some(Split {
                topic, partition, ..
            }) if self.served_at.elapsed() >= TOPIC_TIMEOUT && !self.is_stall_logged => {
                tracing::warn!(
                    topic,
                    partition,
                    "kafka: no broker serves the partition; retrying"
                );
                self.is_stall_logged = true;
            }
            Some(_) => {}
        }
        Task::poll(&mut self.committing, Duration::ZERO)?;
        if self.committing.is_none()
            && let Some(splits) = self.next_commit(false)
        {
            let client = Arc::clone(consumer);
            self.committing = Some(Task::spawn("kafka-commit", move || client.commit(&splits))?);
        }
        Ok(())
    }

    /// The offsets of a completed checkpoint, or the reader's positions if an automatic commit is due.
    fn next_commit(&mut self, is_closing: bool) -> Option<Vec<Split>> {
        let interval = self.discovery.options.auto_commit;
        let mut splits = self.shared.commit.lock().take();
        if interval.is_some_and(|interval| is_closing || self.committed_at.elapsed() >= interval) {
            self.committed_at = Instant::now();
            splits = Some(self.lag.positions());
        }
        splits.filter(|splits| !splits.is_empty())
    }

    /// Looks for new partitions, and for the reason why a partition is not served.
    fn discover(&mut self, consumer: &Arc<Consumer>) -> Result<()> {
        match Task::poll(&mut self.discovering, Duration::ZERO)? {
            Some(Ok(found)) => self.take_found(found)?,
            Some(Err(error)) if consumer.is_login_refused() => return Err(error),
            // The brokers may be away for any length of time.
            Some(Err(error)) => tracing::warn!(%error, "kafka: partition discovery failed"),
            None => {}
        }
        let interval = self.discovery.options.discovery_interval;
        let is_due = self.is_discovery_periodic()
            && self.discovery.replay.is_none()
            && self.discovered_at.is_none_or(|at| at.elapsed() >= interval);
        let is_stalled = self.served_at.elapsed() >= CHECK_INTERVAL
            || self.missing_since.is_some()
            || consumer.is_login_refused();
        if self.discovering.is_some()
            || !(is_due || is_stalled && self.listed_at.elapsed() >= CHECK_INTERVAL)
        {
            return Ok(());
        }
        self.listed_at = Instant::now();
        if is_due {
            self.discovered_at = Some(self.listed_at);
        }
        let known = is_due.then(|| self.partitions.splits().map(Split::key).collect());
        let (discovery, client) = (Arc::clone(&self.discovery), Arc::clone(consumer));
        let again = move || discovery.again(&client, known.as_ref());
        self.discovering = Some(Task::spawn("kafka-discover", again)?);
        Ok(())
    }

    fn take_found(&mut self, found: Found) -> Result<()> {
        match self.partitions.listed(&found.topics) {
            Some(topic)
                if self.discovery.options.needs_all_topics() && self.discovery.replay.is_none() =>
            {
                if self
                    .missing_since
                    .get_or_insert_with(Instant::now)
                    .elapsed()
                    >= TOPIC_TIMEOUT
                {
                    return Err(self.discovery.missing(topic));
                }
            }
            _ => self.missing_since = None,
        }
        match found.splits.is_empty() {
            true => Ok(()),
            false => self.partitions.add(found.splits, &self.discovery.restored),
        }
    }

    /// librdkafka reconnects silently, so only a request tells an outage from a quiet topic.
    fn probe(&mut self, consumer: &Arc<Consumer>) -> Result<()> {
        if Task::poll(&mut self.probing, Duration::ZERO)? == Some(true) {
            self.unanswered_since = None;
        }
        let failure = consumer.last_failure();
        let is_in_doubt =
            failure.is_some() || self.unanswered_since.is_some() || self.is_stall_logged;
        if is_in_doubt && self.probing.is_none() && self.probed_at.elapsed() >= CHECK_INTERVAL {
            self.probed_at = Instant::now();
            self.unanswered_since.get_or_insert(self.probed_at);
            let (partitions, client) = (self.partitions.readable(), Arc::clone(consumer));
            let responds = move || offsets::at(&client, &partitions, Offset::End).is_ok();
            self.probing = Some(Task::spawn("kafka-probe", responds)?);
        }
        let is_overdue = self
            .unanswered_since
            .is_some_and(|since| since.elapsed() >= CHECK_INTERVAL);
        *self.shared.outage.lock() = is_overdue.then(|| {
            failure.unwrap_or_else(|| "no broker serves one of its partitions".to_owned())
        });
        Ok(())
    }

    /// Keeps the lag current under backpressure. After an error it stays as it is.
    fn measure(&mut self, consumer: &Arc<Consumer>) -> Result<()> {
        let ends = Task::poll(&mut self.measuring, Duration::ZERO)?;
        for (partition, (end, _)) in ends.and_then(Result::ok).unwrap_or_default() {
            self.partitions.set_end(&partition, end);
        }
        if self.measuring.is_none() && self.ends_at.elapsed() >= ENDS_INTERVAL {
            self.ends_at = Instant::now();
            let open = self.partitions.splits().filter(|split| !split.is_at_end());
            let (open, client): (Vec<_>, _) =
                (open.map(Split::key).collect(), Arc::clone(consumer));
            self.measuring = Some(Task::spawn("kafka-offsets", move || {
                let ends = offsets::at(&client, &open, Offset::End)?;
                Ok(open.into_iter().zip(ends).collect())
            })?);
        }
        Ok(())
    }
}
