//! The thread that drives raft-rs: takes messages, ticks and proposals, makes the log durable, applies what is committed.
//!
//! Invariants: nothing is sent to a peer or told to a proposer before raft-rs allows it; a storage error ends the node, since a member
//! that cannot write must not vote. A leader counts as leading only when it has applied an entry of its own term, so that its view
//! holds everything that earlier leaders committed.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use prost::Message as _;
use protobuf::Message as _;
use raft::prelude::{
    ConfChange, ConfState, Entry, EntryType, Message, MessageType, Ready, Snapshot,
};
use raft::{Progress, ProgressState, RawNode, StateRole};
use tokio::sync::mpsc::Receiver;
use tokio::sync::watch;
use weir_proto::v1;

use super::addresses::Addresses;
use super::contact::Contact;
use super::handle::{Peers, ProposeError, RaftStatus, Reply, takes_part};
use super::log_store::{Identity, LogStore, LogStoreError};
use super::membership::{self, Change, Seen};
use super::network::{Outbox, Target};
use super::node::{ELECTION_TICKS, Input, NodeError, TICK, Who};
use super::reads::Reads;
use super::snapshot;
use super::transfers::Transfers;
use super::upgrade::{self, Builds};
use crate::raft::meta::version::{MAX_CLUSTER_VERSION, Unreadable};
use crate::raft::meta::{MetaState, Outcome, command};

/// A peer that was heard of within this time counts as active.
const ALIVE: Duration = Duration::from_secs(2);
/// A learner that lacks no more entries than this has caught up.
const LAG_ENTRIES: u64 = 50;

pub(super) struct Driver {
    pub(super) raft: RawNode<LogStore>,
    pub(super) inputs: Receiver<Input>,
    pub(super) outbox: Outbox,
    pub(super) who: Who,
    pub(super) incarnation: u64,
    pub(super) status: watch::Sender<RaftStatus>,
    pub(super) view: Arc<RwLock<MetaState>>,
    pub(super) addresses: Arc<Addresses>,
    /// As of what is applied.
    pub(super) conf_state: ConfState,
    pub(super) waiting: HashMap<u64, Reply<Outcome>>,
    pub(super) reads: Reads,
    /// When a peer was last heard of.
    pub(super) heard: HashMap<u64, Instant>,
    pub(super) contact: Contact,
    pub(super) builds: Builds,
    /// Term and index of the last entry by which this member proposed to raise the cluster version.
    pub(super) raise: Option<(u64, u64)>,
    /// Tells this run's entries from those of a former run of the same member.
    pub(super) run: u64,
    pub(super) next_proposal: u64,
    pub(super) applied: u64,
    pub(super) applied_term: u64,
    /// Set when the members change, because a new member needs a snapshot that includes it. Also
    /// set when the cluster version rises, because older releases refuse only newer snapshots.
    pub(super) snapshot_wanted: bool,
    pub(super) alone: bool,
    /// A term, and the ticks of its election timeout.
    pub(super) election_timeout: Option<(u64, usize)>,
    pub(super) transfers: Transfers,
}

impl Driver {
    pub(super) async fn drive(&mut self) -> Result<(), NodeError> {
        if self.alone {
            // Nobody else can win: no reason to wait for the election time-out.
            self.raft.campaign()?;
        }
        self.process_ready()?;
        let mut next_tick = Instant::now() + TICK;
        loop {
            let wait = next_tick.saturating_duration_since(Instant::now());
            match tokio::time::timeout(wait, self.inputs.recv()).await {
                Ok(Some(Input::Stop) | None) => return Ok(()),
                Ok(Some(input)) => self.take(input)?,
                Err(_) => {}
            }
            // What has come meanwhile shares the next synced write.
            for _ in 0..256 {
                match self.inputs.try_recv() {
                    Ok(Input::Stop) => return Ok(()),
                    Ok(input) => self.take(input)?,
                    Err(_) => break,
                }
            }
            if Instant::now() >= next_tick {
                self.tick();
                // After a pause of the process the missed ticks are not made up: that would start an election.
                next_tick = Instant::now() + TICK;
            }
            self.process_ready()?;
        }
    }

    /// raft-rs would draw each term's election timeout from a generator that the simulation cannot seed.
    fn tick(&mut self) {
        let term = self.raft.raft.term;
        self.election_timeout.take_if(|(drawn, _)| *drawn != term);
        let draw = || (term, rand::random_range(ELECTION_TICKS..2 * ELECTION_TICKS));
        let (_, ticks) = *self.election_timeout.get_or_insert_with(draw);
        self.raft.raft.set_randomized_election_timeout(ticks);
        self.raft.tick();
        self.transfers.tick(&mut self.raft);
    }

    fn take(&mut self, input: Input) -> Result<(), NodeError> {
        match input {
            Input::Step(messages, sender) => {
                if let Some(first) = messages.first() {
                    self.builds.insert(first.from, sender);
                }
                messages.into_iter().for_each(|message| self.step(message));
            }
            Input::Met { id, target } => self.outbox.meet(id, target),
            Input::Propose { command, reply } => self.propose(command, reply),
            Input::Change {
                change,
                max_cluster_version,
                reply,
            } => self.change(&change, max_cluster_version, reply),
            Input::Read { reply } => self.read(reply),
            // Whoever asked may have given up.
            Input::Peers { reply } => drop(reply.send(Ok(Peers {
                active: self.seen().active,
                builds: self.builds.clone(),
            }))),
            Input::Yield { successor } => self.yield_leadership(successor),
            Input::Moved => self.link_peers(),
            Input::Claim { incarnation } => {
                self.claim(incarnation)?;
            }
            Input::Unreachable { peer } => {
                self.contact.undelivered(peer, Instant::now());
                self.raft.report_unreachable(peer);
            }
            Input::SnapshotSent(peer, status) => self.raft.report_snapshot(peer, status),
            Input::Expelled { why } => return Err(NodeError::Expelled(why)),
            // Only before this member takes part; or handled by the loop.
            Input::Found | Input::Stop => {}
        }
        Ok(())
    }

    /// A directory without a state has neither voted nor acknowledged an entry, so it may still
    /// change its incarnation.
    fn claim(&mut self, incarnation: u64) -> Result<(), LogStoreError> {
        if self.raft.store().has_state() {
            return Ok(());
        }
        self.raft.mut_store().claim(Identity {
            cluster_id: self.who.cluster_id.clone(),
            id: self.who.id,
            incarnation,
        })?;
        self.incarnation = incarnation;
        self.outbox.reincarnate(incarnation);
        Ok(())
    }

    fn step(&mut self, mut message: Message) {
        self.heard.insert(message.from, Instant::now());
        self.contact.received(&message, Instant::now());
        let last = self.raft.raft.raft_log.last_index();
        if message.get_msg_type() == MessageType::MsgHeartbeat && message.commit > last {
            tracing::error!(
                "the leader expects this job manager's Raft log to reach index {}, but it ends at \
                 {last}; its data directory may have been replaced",
                message.commit
            );
            message.commit = last;
        }
        if let Err(error) = self.raft.step(message) {
            tracing::debug!("raft message refused: {error}");
        }
    }

    fn leads(&self) -> bool {
        self.raft.raft.state == StateRole::Leader
    }

    fn propose(&mut self, command: Vec<u8>, reply: Reply<Outcome>) {
        if !self.leads() {
            let _ = reply.send(Err(ProposeError::NotLeader));
            return;
        }
        let (id, context) = self.next_context();
        let proposed = self.raft.propose(context, command);
        self.proposed(id, proposed, reply);
    }

    fn next_context(&mut self) -> (u64, Vec<u8>) {
        let id = self.next_proposal;
        self.next_proposal += 1;
        (id, [self.run.to_be_bytes(), id.to_be_bytes()].concat())
    }

    fn proposed(&mut self, id: u64, proposed: raft::Result<()>, reply: Reply<Outcome>) {
        match proposed {
            Ok(()) => {
                self.waiting.insert(id, reply);
            }
            Err(error) => {
                // No reason to think that another one leads: the one that was asked to take over need not do so.
                tracing::warn!("proposal refused: {error}");
                let _ = reply.send(Err(ProposeError::Unknown(error.to_string())));
            }
        }
    }

    fn change(&mut self, change: &Change, max_cluster_version: u32, reply: Reply<Outcome>) {
        let step = match self.next_step(change, max_cluster_version) {
            Ok(Some(step)) => step,
            done => return drop(reply.send(done.map(|_| Outcome::Done))),
        };
        let mut entry = ConfChange::default();
        entry.set_change_type(step.kind);
        entry.node_id = step.member.id;
        entry.context = step.member.encode_to_vec().into();
        let (id, context) = self.next_context();
        let proposed = self.raft.propose_conf_change(context, entry);
        self.proposed(id, proposed, reply);
    }

    /// `None` if the change is already made.
    fn next_step(
        &self,
        change: &Change,
        max_cluster_version: u32,
    ) -> Result<Option<membership::Step>, ProposeError> {
        if !self.leads() {
            return Err(ProposeError::NotLeader);
        }
        if self.raft.raft.has_pending_conf() || self.is_raising_version() {
            return Err(under_way());
        }
        if let Change::Add(member) | Change::Rejoin(member) = change {
            upgrade::admit(&self.view.read(), member.id, max_cluster_version)
                .map_err(|error| membership::Refusal::Wrong(error.to_string()))?;
        }
        Ok(membership::plan(
            &self.view.read().members,
            change,
            &self.seen(),
        )?)
    }

    fn is_raising_version(&self) -> bool {
        self.raise
            .is_some_and(|(term, index)| term == self.raft.raft.term && self.applied < index)
    }

    /// Proposes a newer cluster version if all members support it. This never overlaps with a
    /// membership change, so the members that were checked are those that apply the entry.
    fn raise_version(&mut self) {
        let view = self.view.read();
        if view.cluster_version() == MAX_CLUSTER_VERSION
            || !self.leads()
            || self.applied_term != self.raft.raft.term
            || self.raft.raft.has_pending_conf()
            || self.is_raising_version()
        {
            return;
        }
        let next = upgrade::next_version(&view, &self.builds, &self.seen());
        let Some(version) = next else {
            return;
        };
        let entry = command::raise_version(version).encode_to_vec();
        // Fails during a leadership transfer; the next leader proposes it then.
        if self.raft.propose(Vec::new(), entry).is_ok() {
            self.raise = Some((self.raft.raft.term, self.raft.raft.raft_log.last_index()));
        }
    }

    fn seen(&self) -> Seen {
        let last = self.raft.raft.raft_log.last_index();
        let mut seen = Seen {
            own: self.who.id,
            active: BTreeSet::from([self.who.id]),
            caught_up: BTreeSet::from([self.who.id]),
        };
        for (id, progress) in self.raft.raft.prs().iter() {
            let is_active = self.heard.get(id).is_some_and(|at| at.elapsed() < ALIVE);
            if is_active {
                seen.active.insert(*id);
            }
            if is_active && has_caught_up(progress, last) {
                seen.caught_up.insert(*id);
            }
        }
        seen
    }

    fn read(&mut self, reply: Reply<()>) {
        if !self.leads() {
            let _ = reply.send(Err(ProposeError::NotLeader));
            return;
        }
        let context = self.reads.begin(reply);
        self.raft.read_index(context);
    }

    /// To the voter that lacks least.
    fn yield_leadership(&mut self, successor: Option<u64>) {
        let seen = self.seen();
        let voter = |id: &u64| self.conf_state.voters.contains(id) && *id != self.who.id;
        let best = self
            .raft
            .raft
            .prs()
            .iter()
            .filter(|(id, _)| voter(id) && seen.active.contains(id))
            .filter(|(id, _)| successor.is_none_or(|successor| successor == **id))
            .max_by_key(|(_, progress)| progress.matched)
            .map(|(id, _)| *id);
        if let (true, Some(best)) = (self.leads(), best) {
            self.raft.transfer_leader(best);
        }
    }

    fn process_ready(&mut self) -> Result<(), NodeError> {
        self.raise_version();
        while self.raft.has_ready() {
            let mut ready = self.raft.ready();
            self.send(ready.take_messages());
            for read in ready.take_read_states() {
                self.reads.confirmed(&read.request_ctx, read.index);
            }
            self.persist(&ready)?;
            self.apply(ready.take_committed_entries())?;
            self.send(ready.take_persisted_messages());
            let mut light = self.raft.advance(ready);
            if let Some(commit) = light.commit_index() {
                self.raft.mut_store().set_commit(commit)?;
            }
            self.send(light.take_messages());
            self.apply(light.take_committed_entries())?;
            self.raft.advance_apply();
            self.raise_version();
        }
        self.reads.applied(self.applied);
        if self.snapshot_wanted || snapshot::is_due(self.raft.store()) {
            let view = Arc::clone(&self.view);
            let store = self.raft.mut_store();
            snapshot::compact(store, &view.read(), self.applied, &self.conf_state)?;
            self.snapshot_wanted = false;
        }
        self.check_membership()?;
        self.publish_status();
        Ok(())
    }

    fn send(&self, messages: Vec<Message>) {
        for message in messages {
            self.outbox.send(message);
        }
    }

    fn persist(&mut self, ready: &Ready) -> Result<(), LogStoreError> {
        if *ready.snapshot() != Snapshot::default() {
            let snapshot = ready.snapshot().clone();
            let metadata = snapshot.get_metadata();
            (self.applied, self.applied_term) = (metadata.index, metadata.term);
            self.conf_state = metadata.get_conf_state().clone();
            *self.view.write() = snapshot::decode(&snapshot)?;
            self.raft.mut_store().install(snapshot)?;
            // A snapshot can replace the entries that would have reported a change of the role.
            let own = self.view.read().members.get(&self.who.id).cloned();
            tracing::info!(
                id = self.who.id, index = self.applied, role = own.unwrap_or_default().role().as_str_name(),
                voters = ?self.conf_state.voters, "installed a Raft snapshot from the leader"
            );
            self.link_peers();
        }
        self.raft.mut_store().persist(ready.entries(), ready.hs())
    }

    fn apply(&mut self, entries: Vec<Entry>) -> Result<(), NodeError> {
        for entry in entries {
            let index = entry.index;
            let applied = match entry.get_entry_type() {
                EntryType::EntryNormal if entry.data.is_empty() => {
                    // A leader's first entry; or what Raft makes of a change of the members that comes during another one.
                    Ok(Err(under_way()))
                }
                EntryType::EntryNormal => self.apply_command(&entry),
                EntryType::EntryConfChange => self.apply_change(&entry).map(|()| Ok(Outcome::Done)),
                EntryType::EntryConfChangeV2 => Err(Unreadable::UnknownCommand),
            };
            let result = applied.map_err(|reason| LogStoreError::Entry { index, reason })?;
            (self.applied, self.applied_term) = (index, entry.term);
            if let Some(reply) = self.waiter(&entry.context) {
                let _ = reply.send(result);
            }
        }
        Ok(())
    }

    /// The outer error stops this job manager; the inner result goes to the proposer.
    fn apply_command(
        &mut self,
        entry: &Entry,
    ) -> Result<Result<Outcome, ProposeError>, Unreadable> {
        let command = self.view.read().read_entry(&entry.data)?;
        let mut view = self.view.write();
        let before = view.cluster_version();
        let result = view.apply(&command);
        if view.cluster_version() != before {
            tracing::info!("cluster version raised to {}", view.cluster_version());
            self.snapshot_wanted = true;
        }
        if let Err(refusal) = &result {
            tracing::debug!(index = entry.index, "command refused: {refusal}");
        }
        Ok(result.map_err(ProposeError::Refused))
    }

    fn apply_change(&mut self, entry: &Entry) -> Result<(), Unreadable> {
        let mut change = ConfChange::default();
        change
            .merge_from_bytes(&entry.data)
            .map_err(Unreadable::corrupt)?;
        let member =
            v1::JobManagerMember::decode(&change.context[..]).map_err(Unreadable::corrupt)?;
        if v1::JobManagerRole::try_from(member.role).is_err() {
            return Err(Unreadable::UnknownCommand);
        }
        self.conf_state = self
            .raft
            .apply_conf_change(&change)
            .map_err(Unreadable::corrupt)?;
        tracing::info!(
            id = member.id, address = %member.address, role = member.role().as_str_name(),
            voters = ?self.conf_state.voters, "job manager membership changed"
        );
        self.heard.remove(&member.id);
        if member.id != self.who.id {
            self.builds.remove(&member.id);
        }
        self.view.write().members.insert(member.id, member);
        self.snapshot_wanted = true;
        self.link_peers();
        Ok(())
    }

    /// Makes the links those of the members that the log names.
    pub(super) fn link_peers(&mut self) {
        let members = &self.view.read().members;
        let peers = members
            .values()
            .filter(|member| member.id != self.who.id && takes_part(member));
        let targets = peers
            .map(|member| {
                let target = Target {
                    addresses: self.addresses.candidates(member),
                    incarnation: member.incarnation,
                };
                (member.id, target)
            })
            .collect();
        self.outbox.set(targets);
    }

    /// A member that was taken out has nothing more to do.
    fn check_membership(&self) -> Result<(), NodeError> {
        let view = self.view.read();
        match view.members.get(&self.who.id) {
            Some(own) if own.incarnation >= self.incarnation && !takes_part(own) => {
                Err(NodeError::Removed(self.who.id))
            }
            _ => Ok(()),
        }
    }

    fn waiter(&mut self, context: &[u8]) -> Option<Reply<Outcome>> {
        let (run, id) = context.split_at_checked(8)?;
        if run != self.run.to_be_bytes() {
            return None;
        }
        self.waiting
            .remove(&u64::from_be_bytes(id.try_into().ok()?))
    }

    fn publish_status(&mut self) {
        let raft = &self.raft.raft;
        let has_state = self.raft.store().has_state();
        let before = *self.status.borrow();
        // A new leader first completes a version change, so a new or upgraded cluster starts at the newest.
        let ready = (before.leading && before.term == raft.term)
            || (!self.is_raising_version() && upgrade::can_serve(&self.view.read()));
        let in_step = raft.state == StateRole::Follower
            && self.applied_term == raft.term
            && self.conf_state.voters.contains(&self.who.id)
            && (self.contact).is_in_step(self.applied_term, self.applied, Instant::now());
        let status = RaftStatus {
            term: raft.term,
            leader: raft.leader_id,
            leading: raft.state == StateRole::Leader && self.applied_term == raft.term && ready,
            in_step,
            incarnation: Some(self.incarnation),
            has_state,
            blank: has_state && self.raft.store().is_blank(),
        };
        if before == status {
            return;
        }
        if before.leading && (!status.leading || before.term != status.term) {
            self.forget_proposals("leadership was lost");
        }
        self.status.send_replace(status);
    }

    pub(super) fn forget_proposals(&mut self, why: &str) {
        for (_, reply) in self.waiting.drain() {
            let _ = reply.send(Err(ProposeError::Unknown(why.to_owned())));
        }
        self.reads.forget();
    }
}

/// After a snapshot or a lost message, raft-rs probes a peer until it acknowledges a new entry. An
/// idle cluster has none.
fn has_caught_up(progress: &Progress, last_index: u64) -> bool {
    let is_replicating = progress.state == ProgressState::Replicate;
    let allowed_lag = if is_replicating { LAG_ENTRIES } else { 0 };
    progress.matched + allowed_lag >= last_index
}

fn under_way() -> ProposeError {
    let why = "another membership or cluster version change is in progress; try again".to_owned();
    membership::Refusal::NotNow(why).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probed_peer_has_caught_up_once_it_has_the_whole_log() {
        let mut progress = Progress::new(1, 64);
        progress.become_snapshot(6);
        assert!(!has_caught_up(&progress, 6));
        progress.maybe_update(6);
        progress.become_probe();
        assert!(has_caught_up(&progress, 6));
        assert!(!has_caught_up(&progress, 7));
        progress.become_replicate();
        assert!(has_caught_up(&progress, 7));
    }
}
