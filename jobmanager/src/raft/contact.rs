//! Whether a follower is in step with its leader. Pure.

use std::time::{Duration, Instant};

use raft::prelude::{Message, MessageType};

/// A heartbeat does not reveal how far behind the follower is, but the leader answers the response to it with the missing entries.
const SETTLING_HEARTBEATS: u32 = 3;
const MAX_SILENCE: Duration = Duration::from_secs(2);
/// Longer than the timeout of a Raft message, so that a link that keeps failing never looks healthy.
const FAILURE_MEMORY: Duration = Duration::from_secs(5);

/// What a follower has seen of the leader of the newest term.
#[derive(Debug, Default)]
pub(super) struct Contact {
    term: u64,
    leader: u64,
    commit: u64,
    heartbeats: u32,
    heard_at: Option<Instant>,
    failed_at: Option<Instant>,
}

impl Contact {
    /// Records a message from a peer.
    pub(super) fn received(&mut self, message: &Message, now: Instant) {
        let (commit, heartbeats) = match message.get_msg_type() {
            MessageType::MsgHeartbeat => (message.commit, 1),
            MessageType::MsgAppend => (message.commit, 0),
            MessageType::MsgSnapshot => (message.get_snapshot().get_metadata().index, 0),
            _ => return,
        };
        if message.term > self.term {
            *self = Self {
                term: message.term,
                leader: message.from,
                ..Self::default()
            };
        }
        if message.term == self.term {
            self.commit = self.commit.max(commit);
            self.heartbeats = self.heartbeats.saturating_add(heartbeats);
            self.heard_at = Some(now);
        }
    }

    /// Records that a message to `peer` was not delivered.
    pub(super) fn undelivered(&mut self, peer: u64, now: Instant) {
        if peer == self.leader {
            self.failed_at = Some(now);
        }
    }

    /// Whether messages pass in both directions, and the entry with this term and index is the last one known to be committed.
    pub(super) fn is_in_step(&self, applied_term: u64, applied: u64, now: Instant) -> bool {
        let within = |at: Option<Instant>, limit| at.is_some_and(|at| now - at < limit);
        self.heartbeats >= SETTLING_HEARTBEATS
            && applied_term == self.term
            && applied >= self.commit
            && within(self.heard_at, MAX_SILENCE)
            && !within(self.failed_at, FAILURE_MEMORY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(kind: MessageType, term: u64, commit: u64) -> Message {
        let mut message = Message::default();
        message.set_msg_type(kind);
        (message.from, message.term, message.commit) = (1, term, commit);
        message
    }

    fn heartbeats(contact: &mut Contact, term: u64, commit: u64, now: Instant) {
        for _ in 0..SETTLING_HEARTBEATS {
            contact.received(&message(MessageType::MsgHeartbeat, term, commit), now);
        }
    }

    #[test]
    fn restarted_follower_must_apply_what_the_leader_has_committed() {
        let (mut contact, now) = (Contact::default(), Instant::now());
        contact.received(&message(MessageType::MsgHeartbeat, 4, 10), now);
        assert!(!contact.is_in_step(4, 10, now));
        contact.received(&message(MessageType::MsgAppend, 4, 900), now);
        heartbeats(&mut contact, 4, 500, now);
        assert!(!contact.is_in_step(4, 899, now));
        assert!(contact.is_in_step(4, 900, now));
    }

    #[test]
    fn new_term_starts_over_and_a_deposed_leader_is_ignored() {
        let (mut contact, now) = (Contact::default(), Instant::now());
        heartbeats(&mut contact, 4, 10, now);
        heartbeats(&mut contact, 5, 10, now);
        assert!(!contact.is_in_step(4, 10, now));
        assert!(contact.is_in_step(5, 11, now));
        heartbeats(&mut contact, 4, 10, now + MAX_SILENCE);
        assert!(!contact.is_in_step(5, 11, now + MAX_SILENCE));
    }

    #[test]
    fn follower_that_cannot_answer_the_leader_is_not_in_step() {
        let (mut contact, now) = (Contact::default(), Instant::now());
        heartbeats(&mut contact, 4, 10, now);
        contact.undelivered(2, now);
        assert!(contact.is_in_step(4, 10, now));
        contact.undelivered(1, now);
        assert!(!contact.is_in_step(4, 10, now));
        heartbeats(&mut contact, 4, 10, now + FAILURE_MEMORY);
        assert!(contact.is_in_step(4, 10, now + FAILURE_MEMORY));
    }
}
