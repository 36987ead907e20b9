//! The task manager's own state: slots, attempts, expected streams, fences; and the changes of an attempt's life.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use weir_common::ids::{AttemptId, CheckpointId, JobId, SubtaskId};
use weir_common::memory::MemoryBudget;
use weir_common::metric_names::FENCED;
use weir_dataflow::{Barrier, Error, MemoryPool, Result};
use weir_proto::transport::Credentials;
use weir_proto::v1;
use weir_snapshot::Store;
use weir_state::{LocalCopies, StateMemory, Transfers, is_short_of_space};

use crate::TaskManagerOptions;
use crate::control::drain::Drain;
use crate::control::fence::{Fences, Refusal};
use crate::memory::account::Account;
use crate::memory::exchange::ExchangeMemory;
use crate::network::exchange::receive::{ExpectedStream, StreamKey};
use crate::network::leader::Leader;
use crate::runtime::chain::OperatorCut;
use crate::runtime::copies::Copies;
use crate::runtime::deploy::bring_up::bring_up;
use crate::runtime::deploy::open::Site;
use crate::runtime::deploy::plan::Plan;
use crate::runtime::deploy::prepare::Prepared;
use crate::runtime::ending::Ending;
use crate::runtime::hosted::HostedAttempts;
use crate::runtime::region::{Attempt, AttemptParts, Member, TEAR_DOWN_TIMEOUT};
use crate::runtime::registry::Attempts;
use crate::runtime::slot::{Slot, SlotCommand, close};
use crate::runtime::subtask::{AttemptKey, RegionKey};

/// What a name begins with that waits to be removed; behind it are 32 hexadecimal digits, as in a job's id.
pub const REMOVED: &str = "removed";
/// A disk can take seconds to free gigabytes, and syncs wait for it. By then the next attempt has its state.
const REMOVED_AFTER: Duration = Duration::from_secs(5);

/// See the module's head.
pub struct Node {
    /// As configured.
    pub options: TaskManagerOptions,
    /// New at each start of the process.
    pub id: String,
    /// HOST:PORT for others.
    pub address: String,
    /// The slots by index.
    pub slots: Vec<Slot>,
    /// What is too old to be obeyed.
    pub fences: Mutex<Fences>,
    /// The way to the job manager.
    pub leader: Arc<Leader>,
    /// For calls to the other members of the cluster.
    pub credentials: Credentials,
    /// Whether it wants to leave.
    pub drain: Drain,
    /// Ends everything.
    pub shutdown: CancellationToken,
    /// Everything that runs for the process.
    pub tracker: TaskTracker,
    /// Memory of keyed state.
    pub memory: Arc<StateMemory>,
    /// Memory of the operators' cached state.
    pub working_sets: Arc<MemoryPool>,
    /// Memory of batches in channels.
    pub exchange_memory: Arc<ExchangeMemory>,
    /// The right to use the network.
    pub transfers: Transfers,
    /// Where connectors' I/O runs.
    pub runtime: Handle,
    /// Folder of this process' state.
    pub folder: PathBuf,
    /// Local copies of checkpoint files.
    pub all_copies: Copies,
    /// The hosted attempts that run in this process's JVM.
    pub hosted: HostedAttempts,
    /// The worker processes of hosted jobs.
    pub workers: crate::runtime::worker::Workers,
    /// `None` without a memory limit.
    pub account: Option<Arc<Account>>,
    attempts: Attempts,
    streams: Mutex<HashMap<StreamKey, ExpectedStream>>,
    /// Deploy, cancel and finish of a job happen one after the other.
    lifecycles: Mutex<HashMap<JobId, Arc<tokio::sync::Mutex<()>>>>,
    /// Set only for a local run.
    pub kept_meters: std::sync::OnceLock<crate::KeptMeters>,
}

/// What a node is made of, beside what starts empty.
pub struct NodeParts {
    /// See [`Node::options`].
    pub options: TaskManagerOptions,
    /// See [`Node::id`].
    pub id: String,
    /// See [`Node::address`].
    pub address: String,
    /// See [`Node::slots`].
    pub slots: Vec<Slot>,
    /// See [`Node::credentials`].
    pub credentials: Credentials,
    /// See [`Node::memory`].
    pub memory: Arc<StateMemory>,
    /// See [`Node::folder`].
    pub folder: PathBuf,
}

impl Node {
    /// Nothing runs yet.
    pub fn new(parts: NodeParts) -> Arc<Self> {
        let runtime = Handle::current();
        let config = &parts.options.config;
        let transfers = Transfers::new(runtime.clone(), config.transfer_threads)
            .with_upload_limit(config.upload_bytes_per_second);
        let budget = MemoryBudget::of(config.memory_bytes);
        Arc::new(Self {
            account: crate::memory::budget::own_limit(&parts.options.hosting)
                .map(|limit| Account::new(limit, config.memory_bytes, parts.slots.len())),
            working_sets: MemoryPool::new(
                usize::try_from(budget.working_set_bytes).unwrap_or(usize::MAX),
            ),
            exchange_memory: ExchangeMemory::new(budget.exchange_bytes),
            fences: Mutex::new(Fences::new(parts.options.cluster_id.clone())),
            leader: Arc::new(Leader::new(parts.credentials.clone())),
            drain: Drain::new(),
            kept_meters: std::sync::OnceLock::new(),
            shutdown: CancellationToken::new(),
            tracker: TaskTracker::new(),
            transfers,
            runtime,
            options: parts.options,
            id: parts.id,
            address: parts.address,
            slots: parts.slots,
            credentials: parts.credentials,
            memory: parts.memory,
            all_copies: Copies::new(&parts.folder),
            folder: parts.folder,
            hosted: HostedAttempts::default(),
            workers: Default::default(),
            attempts: Attempts::default(),
            streams: Mutex::default(),
            lifecycles: Mutex::default(),
        })
    }

    /// Counts and logs a refusal.
    pub fn refused(&self, refusal: &Refusal, what: &'static str) {
        metrics::counter!(FENCED, "what" => what).increment(1);
        tracing::warn!(what, "{refusal}");
    }

    /// The regions of all jobs that run here and are not being ended.
    pub fn all_regions(&self) -> Vec<Arc<Attempt>> {
        let mut regions = self.attempts.all();
        regions.retain(|region| !region.cancel.is_cancelled());
        regions
    }

    /// For registration and heartbeats: one entry a region.
    pub fn running(&self) -> Vec<v1::RunningAttempt> {
        let regions = self.all_regions();
        regions.iter().map(|region| region.status()).collect()
    }

    /// The regions of an attempt that run here and are not being ended.
    pub fn regions(&self, key: &AttemptKey) -> Vec<Arc<Attempt>> {
        self.attempts.of(key)
    }

    fn lifecycle(&self, job: &JobId) -> Arc<tokio::sync::Mutex<()>> {
        let mut all = self.lifecycles.lock();
        // Those that nobody holds and that have no attempt are not needed any more.
        if all.len() > 64 {
            all.retain(|job, lock| {
                Arc::strong_count(lock) > 1 || self.attempts.has_job(job.as_str())
            });
        }
        Arc::clone(all.entry(job.clone()).or_default())
    }

    /// Deploys. What runs here of older attempts is torn down before, but for the regions that the command says go on or hand over. A repeated
    /// command changes nothing.
    ///
    /// # Errors
    /// If the command can't be carried out: nothing was started then.
    pub async fn deploy(
        self: &Arc<Self>,
        key: AttemptKey,
        request: v1::DeployRequest,
    ) -> Result<()> {
        let lifecycle = self.lifecycle(&key.job);
        let _guard = lifecycle.lock().await;
        let mut running = self.attempts.of_job(&key.job);
        if request.predecessors.is_some() {
            running.retain(|region| region.belongs_to() != key.before().attempt);
        }
        let is_repeated = |region: &Arc<Attempt>| region.belongs_to() == key.attempt;
        if !running.is_empty() && running.iter().all(is_repeated) {
            return Ok(());
        }
        let kept: BTreeSet<u32> = request.kept_vertices.iter().copied().collect();
        let (going_on, over): (Vec<_>, Vec<_>) = running
            .into_iter()
            .partition(|region| region.is_within(&kept));
        self.tear_down_all(over, Ending::Attempt).await;
        let fence = request.fence.clone().unwrap_or_default();
        let checkpoint_base = request.checkpoint_base.clone();
        let plan = Plan::read(self, request)?;
        if !plan.has_kept(&kept, &going_on) {
            return Err(Error::Internal(
                "subtasks that should survive the region failover are no longer running".to_owned(),
            ));
        }
        if plan.graph.has_hosted_vertices() {
            return self.deploy_hosted(key, plan, fence, &checkpoint_base);
        }
        let mut prepared = Vec::new();
        for (region, wakers) in plan.regions(&kept) {
            let key = RegionKey {
                job: key.job.clone(),
                attempt: key.attempt,
                region,
            };
            prepared.push(self.prepare(key, &plan, wakers, &checkpoint_base)?);
        }
        for region in going_on {
            region.go_on_in(key.attempt);
        }
        for region in prepared {
            self.start(region, fence.clone());
        }
        Ok(())
    }

    fn start(self: &Arc<Self>, region: Prepared, fence: v1::Fence) {
        let (site, mut wiring) = (Arc::new(region.site), region.wiring);
        let attempt = self.new_attempt(region.key, region.members, fence, &site);
        let expected = std::mem::take(&mut wiring.expected);
        let (node, own) = (Arc::clone(self), Arc::clone(&attempt));
        let work = bring_up(node, own, site, wiring, region.wakers);
        self.launch(&attempt, expected, work);
    }

    /// An attempt that commands cannot find until it is launched.
    pub fn new_attempt(
        &self,
        key: RegionKey,
        members: BTreeMap<SubtaskId, Member>,
        fence: v1::Fence,
        site: &Site,
    ) -> Arc<Attempt> {
        Attempt::start(AttemptParts {
            members,
            key,
            fence,
            targets: Arc::clone(&site.targets),
            task_manager: self.id.clone(),
            folder: site.folder.clone(),
            leader: Arc::clone(&self.leader),
        })
    }

    /// Registers an attempt with the streams that it expects, and runs `bring_up` in the background.
    pub fn launch(
        &self,
        attempt: &Arc<Attempt>,
        expected: HashMap<StreamKey, ExpectedStream>,
        bring_up: impl Future<Output = ()> + Send + 'static,
    ) {
        self.streams.lock().extend(expected);
        self.attempts.add(Arc::clone(attempt));
        let work = attempt.failing_on_panic(bring_up);
        *attempt.bring_up.lock() = Some(attempt.tracker.spawn(work));
    }

    /// Brings a snapshot's files here before the attempt that needs them, as long as `transfers` are not given up. Blocks.
    pub fn fetch_state(
        &self,
        key: &AttemptKey,
        from: &v1::RestoreFrom,
        transfers: &Transfers,
    ) -> Result<()> {
        let Some(copies) = self.copies(&key.job) else {
            return Ok(());
        };
        let started = std::time::Instant::now();
        let base = Store::open(&from.base, &self.options.s3)
            .map_err(|error| Error::Config(error.to_string()))?;
        let parts = from
            .manifest
            .iter()
            .flat_map(|manifest| &manifest.operators);
        let files: Vec<v1::FileRef> = parts
            .filter_map(|part| part.keyed.as_ref())
            .flat_map(|keyed| keyed.files.iter().cloned())
            .collect();
        let bytes = copies.fetch(&files, &base, transfers)?;
        tracing::info!(
            job = %key.job, bytes, took_ms = started.elapsed().as_millis() as u64,
            "prefetched state for the next attempt"
        );
        Ok(())
    }

    /// Copies of checkpoints' files that a job has here, if any are kept.
    pub fn copies(&self, job: &JobId) -> Option<Arc<LocalCopies>> {
        let are_kept = self.options.config.local_copies;
        are_kept.then(|| self.all_copies.of(job))
    }

    /// Deletes the local copies of a job.
    pub fn remove_copies(&self, job: &JobId) {
        self.remove_later(&self.all_copies.release(job));
    }

    /// Whether anything of the job is here, even if it is being ended.
    pub fn has_job(&self, job: &JobId) -> bool {
        self.attempts.has_job(job.as_str()) || self.workers.has_job(job)
    }

    /// Begins a checkpoint at the sources that run here.
    ///
    /// # Errors
    /// If the attempt does not run here, or not all of it yet.
    pub async fn trigger(&self, key: &AttemptKey, mut barrier: Barrier) -> Result<()> {
        let regions = self.attempts.of(key);
        if regions.is_empty() || !regions.iter().all(|region| region.is_started()) {
            return Err(Error::Config("not running here".to_owned()));
        }
        let mut answers = Vec::new();
        for region in &regions {
            if let Some(hosted) = self.hosted.of(region) {
                // Hosted subtasks need aligned checkpoints.
                barrier.overtakes_from_ms = None;
                hosted.trigger(&barrier)?;
            }
            for (id, member) in &region.members {
                if !member.is_source {
                    continue;
                }
                let (reply, answer) = oneshot::channel();
                let command = SlotCommand::Trigger {
                    region: region.key.clone(),
                    subtask: *id,
                    barrier: barrier.clone(),
                    reply,
                };
                self.command(member.slot, command).await?;
                answers.push((*id, answer));
            }
        }
        for (id, answer) in answers {
            if !answer.await.unwrap_or(false) {
                return Err(Error::Config(format!("subtask {id} has ended")));
            }
        }
        Ok(())
    }

    /// A checkpoint is complete: gives the commits of all subtasks here.
    ///
    /// # Errors
    /// If a slot does not answer.
    pub async fn completed(
        &self,
        attempt: &Attempt,
        checkpoint: CheckpointId,
    ) -> Result<Vec<(SubtaskId, weir_dataflow::Deferred<()>)>> {
        let mut commits = match self.hosted.of(attempt) {
            Some(hosted) => hosted.completed(checkpoint),
            None => Vec::new(),
        };
        let mut answers = Vec::new();
        for slot in slots_of(attempt) {
            let (reply, answer) = oneshot::channel();
            let command = SlotCommand::Completed {
                region: attempt.key.clone(),
                checkpoint,
                reply,
            };
            self.command(slot, command).await?;
            answers.push(answer);
        }
        for answer in answers {
            let own = answer.await;
            commits
                .extend(own.map_err(|_| Error::Internal("a slot thread has stopped".to_owned()))?);
        }
        Ok(commits)
    }

    /// Cuts all subtasks here at the end of a job without checkpoints.
    ///
    /// # Errors
    /// If a slot does not answer.
    pub async fn last_cuts(
        &self,
        attempt: &Attempt,
        checkpoint: CheckpointId,
    ) -> Result<Vec<(SubtaskId, Vec<OperatorCut>)>> {
        let mut answers = Vec::new();
        for slot in slots_of(attempt) {
            let (reply, answer) = oneshot::channel();
            let command = SlotCommand::LastCut {
                region: attempt.key.clone(),
                checkpoint,
                reply,
            };
            self.command(slot, command).await?;
            answers.push(answer);
        }
        let mut cuts = Vec::new();
        for answer in answers {
            let own = answer.await;
            cuts.extend(own.map_err(|_| Error::Internal("a slot thread has stopped".to_owned()))?);
        }
        Ok(cuts)
    }

    /// A checkpoint will never be complete.
    ///
    /// # Errors
    /// If a slot does not answer.
    pub async fn aborted(&self, attempt: &Attempt, checkpoint: CheckpointId) -> Result<()> {
        attempt.note_given_up(checkpoint);
        if let Some(hosted) = self.hosted.of(attempt) {
            hosted.aborted(checkpoint);
        }
        for slot in slots_of(attempt) {
            let command = SlotCommand::Aborted {
                region: attempt.key.clone(),
                checkpoint,
            };
            self.command(slot, command).await?;
        }
        Ok(())
    }

    /// Something outside of the slots that these subtasks need has failed.
    pub async fn fail_subtasks(&self, attempt: &Attempt, subtasks: Vec<SubtaskId>, error: &Error) {
        if let Some(hosted) = self.hosted.of(attempt) {
            return hosted.fail(subtasks.first().copied(), error);
        }
        let message = match error {
            Error::External { message, .. } => message.clone(),
            other => other.to_string(),
        };
        for slot in slots_of(attempt) {
            let command = SlotCommand::Fail {
                region: attempt.key.clone(),
                subtasks: subtasks.clone(),
                message: message.clone(),
            };
            if let Err(error) = self.command(slot, command).await {
                tracing::error!(%error, "cannot fail subtasks");
            }
        }
        // Those that were not handed to a slot yet can't fail there.
        if !attempt.is_started()
            && let Some(first) = subtasks.first()
        {
            let error = Error::External {
                system: "exchange",
                message,
            };
            attempt.report_failed(*first, error);
        }
    }

    /// Hands a command to a slot's thread.
    ///
    /// # Errors
    /// If that takes none.
    pub async fn command(&self, slot: usize, command: SlotCommand) -> Result<()> {
        let slot = self
            .slots
            .get(slot)
            .ok_or_else(|| Error::Internal(format!("no slot {slot}")))?;
        let sent = slot.send(command).await;
        sent.map_err(|error| Error::Internal(error.to_string()))
    }

    /// Takes the stream that a producer opens, if its attempt is deployed here.
    pub fn take_stream(&self, key: &StreamKey) -> Option<(Arc<Attempt>, ExpectedStream)> {
        let attempt = AttemptKey {
            job: key.job.clone(),
            attempt: key.attempt,
        };
        let mut streams = self.streams.lock();
        let consumer = *streams.get(key)?.consumers().first()?;
        let region = self.attempts.brought_up(&attempt, consumer)?;
        Some((region, streams.remove(key)?))
    }

    /// Ends what runs here of a job, of this attempt and older ones, but for regions within the `kept` vertices. Answers when nothing of it
    /// is left.
    pub async fn end(self: &Arc<Self>, key: &AttemptKey, kept: &BTreeSet<u32>, ending: Ending) {
        let lifecycle = self.lifecycle(&key.job);
        let _guard = lifecycle.lock().await;
        let mut over = self.attempts.of_job(&key.job);
        over.retain(|region| region.belongs_to() <= key.attempt && !region.is_within(kept));
        self.tear_down_all(over, ending).await;
        if !ending.keeps_copies() {
            self.remove_copies(&key.job);
        }
        if ending != Ending::Attempt {
            self.remove_artifacts(&key.job);
        }
    }

    /// Ends what the job manager does not want any more: at once, beside whatever else is under way.
    pub fn tear_down_stale(self: &Arc<Self>, stale: &[v1::RunningAttempt]) {
        for attempt in stale {
            let Ok(job) = attempt.job_id.parse::<JobId>() else {
                continue;
            };
            let key = AttemptKey {
                job,
                attempt: AttemptId(attempt.attempt),
            };
            let running = self.attempts.of(&key);
            if running.is_empty() {
                continue;
            }
            metrics::counter!(FENCED, "what" => "stale attempt").increment(1);
            tracing::warn!(job = %key.job, attempt = key.attempt.0, "cancelling an attempt that the job manager reports as stale");
            for region in running {
                region.cancel.cancel();
            }
            let own = Arc::clone(self);
            self.tracker.spawn(async move {
                own.end(&key, &BTreeSet::new(), Ending::Attempt).await;
            });
        }
    }

    async fn tear_down_all(self: &Arc<Self>, regions: Vec<Arc<Attempt>>, ending: Ending) {
        let torn_down = regions.iter().map(|region| self.tear_down(region, ending));
        join_all(torn_down).await;
    }

    async fn tear_down(self: &Arc<Self>, attempt: &Arc<Attempt>, ending: Ending) {
        attempt.stop().await;
        let close_hosted_state = match self.hosted.remove(attempt) {
            Some(hosted) => Some(hosted.close().await),
            None => None,
        };
        self.streams.lock().retain(|key, stream| {
            let has = |consumer: &SubtaskId| attempt.members.contains_key(consumer);
            let own = key.job == attempt.key.job && key.attempt == attempt.key.attempt;
            !(own && stream.consumers().iter().any(has))
        });
        let mut subtasks = Vec::new();
        for slot in slots_of(attempt) {
            let (reply, answer) = oneshot::channel();
            let command = SlotCommand::Remove {
                region: attempt.key.clone(),
                reply,
            };
            if let Err(error) = self.command(slot, command).await {
                tracing::error!(slot, %error, "cannot remove subtasks");
                continue;
            }
            let removed = tokio::time::timeout(TEAR_DOWN_TIMEOUT, answer).await;
            let Ok(Ok(removed)) = removed else {
                tracing::error!(slot, "the slot is stuck in a subtask of an ended attempt");
                continue;
            };
            subtasks.extend(removed);
        }
        let is_last_in_folder = self
            .all_regions()
            .iter()
            .all(|it| it.folder != attempt.folder);
        if is_last_in_folder {
            // Their state's files would be removed as they are closed, and the next attempt would wait for that.
            self.remove_later(&attempt.folder);
        }
        // Connectors may wait for their threads, and the next attempt waits for all of them.
        for mut subtask in subtasks {
            attempt
                .tracker
                .spawn_blocking(move || close(&mut subtask, ending));
        }
        if let Some(close) = close_hosted_state {
            attempt.tracker.spawn_blocking(close);
        }
        attempt.settle(ending.state()).await;
        if is_last_in_folder {
            attempt.remove_folder().await;
        }
        self.attempts.remove(attempt);
        tracing::info!(job = %attempt.key.job, attempt = attempt.key.attempt.0, ?ending, "attempt ended here");
    }

    /// Removes a part of the data folder some seconds from now, or at once if space is short. It has another name at once: who still has its files open can go on, but
    /// adds none to it.
    pub fn remove_later(&self, path: &Path) {
        let aside = format!("{REMOVED}-{}", uuid::Uuid::new_v4().simple());
        let aside = self.folder.join(aside);
        match std::fs::rename(path, &aside) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "failed to rename the directory for removal");
                return;
            }
        }
        let stop = self.shutdown.clone();
        self.tracker.spawn(async move {
            if !is_short_of_space(&aside) {
                let _ = tokio::time::timeout(REMOVED_AFTER, stop.cancelled()).await;
            }
            let removed = match aside.is_dir() {
                true => tokio::fs::remove_dir_all(&aside).await,
                false => tokio::fs::remove_file(&aside).await,
            };
            if let Err(error) = removed {
                tracing::warn!(path = %aside.display(), %error, "failed to remove the directory; retrying at the next start");
            }
        });
    }

    /// Ends all attempts.
    pub async fn end_all(self: &Arc<Self>) {
        let all = self.attempts.all();
        for region in &all {
            region.cancel.cancel();
        }
        for region in all {
            let key = AttemptKey {
                job: region.key.job.clone(),
                attempt: region.belongs_to(),
            };
            self.end(&key, &BTreeSet::new(), Ending::Attempt).await;
        }
    }
}

fn slots_of(attempt: &Attempt) -> Vec<usize> {
    let mut slots: Vec<_> = attempt.members.values().map(|member| member.slot).collect();
    slots.sort_unstable();
    slots.dedup();
    slots
}
