//! How jobs take and release slots. Each method is atomic.

use weir_common::ids::JobId;
use weir_proto::v1;

use super::Cluster;
use super::members::{Applicant, Members, Wanted};
use super::scheduler::place::Shortage;

type Places = Result<Vec<v1::SlotPlace>, Shortage>;

impl Cluster {
    /// Takes the slots of an attempt. The first `kept` of the `former` ones stay in place.
    pub fn allocate(
        &self,
        job: Applicant,
        wanted: Wanted,
        former: &[v1::SlotPlace],
        kept: usize,
    ) -> Places {
        self.members.lock().allocate(job, wanted, former, kept)
    }

    /// Takes the slots that `find` chooses, in addition to those that the job has.
    pub fn hold_more(&self, job_id: &JobId, find: impl FnOnce(&Members) -> Places) -> Places {
        let mut members = self.members.lock();
        let found = find(&members);
        members.hold(job_id.as_str(), found.as_deref().unwrap_or_default());
        found
    }

    /// Takes these slots, and releases the job's others.
    pub fn hold_only(&self, job_id: &JobId, slots: &[v1::SlotPlace]) {
        let mut members = self.members.lock();
        members.release(job_id.as_str());
        members.hold(job_id.as_str(), slots);
    }

    /// Like [`Self::hold_only`], for an attempt that has ended: another job may have some of its slots by now.
    pub fn hold_only_free(&self, job_id: &JobId, slots: &[v1::SlotPlace]) {
        let mut members = self.members.lock();
        members.release(job_id.as_str());
        members.hold_rest(job_id.as_str(), slots);
    }
}
