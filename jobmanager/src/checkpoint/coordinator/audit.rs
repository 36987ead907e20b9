//! Schedules the [audits](v1::Audit) of the failing rows that operators hold, and passes the findings of each on to the next.

use bytes::Bytes;
use weir_proto::v1;

use super::{Coordinator, Pending, Purpose, Request};

/// The shortest time between two audits.
const PAUSE_MS: i64 = 1000;
/// No checkpoint starts during an audit, which is slow under backpressure. The pause is therefore this many times its duration.
const PAUSE_FACTOR: i64 = 4;

#[derive(Debug, Clone, Default)]
pub(super) struct Audits {
    findings: Vec<Bytes>,
    paused_until_ms: Option<i64>,
}

impl Audits {
    pub fn request(&self, id: u64) -> Request {
        let findings = self.findings.clone();
        Request::Audit { id, findings }
    }

    /// Takes the acknowledgements of all subtasks.
    pub fn complete(&mut self, operators: Vec<v1::OperatorSnapshot>) {
        let lists = operators.into_iter().flat_map(|operator| operator.states);
        self.findings = lists.flat_map(|list| list.items).collect();
    }

    pub fn pause(&mut self, started_ms: i64, now_ms: i64) {
        let pause_ms = PAUSE_MS.max(PAUSE_FACTOR * (now_ms - started_ms));
        self.paused_until_ms = Some(now_ms + pause_ms);
    }
}

impl Coordinator {
    /// Heartbeats repeat their demand, so one that comes too early is dropped.
    pub(super) fn want_audit(&mut self, now_ms: i64, demand: v1::AuditDemand) {
        let is_needed = match demand {
            v1::AuditDemand::None => false,
            v1::AuditDemand::OwnRows => self.settings.needs_audits,
            v1::AuditDemand::SharedRows => true,
        };
        let pending = self.pending.iter().map(|pending| &pending.purpose);
        let is_planned = pending
            .chain(&self.wanted)
            .any(|purpose| *purpose == Purpose::Audit);
        if is_needed && !is_planned && self.audits.paused_until_ms <= Some(now_ms) {
            self.wanted.push_back(Purpose::Audit);
        }
    }

    /// An audit does not count as a failed checkpoint.
    pub(super) fn give_up_audit(&mut self, now_ms: i64, audit: &Pending) {
        self.audits.pause(audit.started_ms, now_ms);
        if audit.id != 0 {
            self.out.push(Request::Notify {
                id: audit.id,
                completed: false,
            });
        }
    }
}
