//! Passes on what task managers report, and tells them what they no longer need to run.

use weir_common::ids::AttemptId;
use weir_proto::v1;

use super::{Input, Jobs};

impl Jobs {
    /// Tells each job that uses the task manager what it runs of the current attempt.
    pub fn heard(
        &self,
        task_manager_id: &str,
        address: &str,
        running: &[v1::RunningAttempt],
        may_report: impl Fn(&str) -> bool,
    ) {
        for (job_id, job) in self.handles.read().iter() {
            let attempt = job.attempt_on(task_manager_id, address);
            let Some(attempt) = attempt.filter(|_| may_report(job_id.as_str())) else {
                continue;
            };
            let reports = running.iter().filter(|report| {
                report.job_id == job_id.as_str() && AttemptId(report.attempt) == attempt
            });
            let subtasks = reports.clone().flat_map(|report| report.subtasks.clone());
            let has_outage = |activity: &&v1::SubtaskActivity| {
                let contact = activity.contact.as_ref();
                contact.is_some_and(|contact| contact.outage.is_some())
            };
            let activities = reports.clone().flat_map(|report| &report.activity);
            let demand = activities.map(v1::SubtaskActivity::audit_demand).max();
            let cut_off = reports
                .flat_map(|report| &report.activity)
                .filter(has_outage)
                .filter_map(|activity| activity.subtask.map(Into::into));
            let heard = Input::Heard {
                task_manager_id: task_manager_id.to_owned(),
                address: address.to_owned(),
                subtasks: subtasks.collect(),
                cut_off: cut_off.collect(),
            };
            job.offer(attempt, heard);
            if let Some(demand) = demand.filter(|demand| *demand != v1::AuditDemand::None) {
                job.offer(attempt, Input::RowsHeld(demand));
            }
        }
    }

    /// Tells all jobs that task managers are gone. Never waits: a job with a full mailbox hears it at the next call.
    pub fn lost(&self, task_managers: &[String]) {
        for job in self.handles.read().values() {
            job.lost(task_managers);
        }
    }

    /// The attempts that the task manager should cancel.
    pub fn stale(
        &self,
        task_manager_id: &str,
        running: &[v1::RunningAttempt],
    ) -> Vec<v1::RunningAttempt> {
        let is_wanted = |report: &v1::RunningAttempt| {
            let job = self.get(&report.job_id);
            job.is_some_and(|job| job.wants(task_manager_id, AttemptId(report.attempt)))
        };
        let stale = running.iter().filter(|report| !is_wanted(report));
        let stale = Vec::from_iter(stale.map(|report| v1::RunningAttempt {
            job_id: report.job_id.clone(),
            attempt: report.attempt,
            ..Default::default()
        }));
        // Checked last, because all jobs are forgotten after the end of the term.
        if self.term.has_ended() {
            Vec::new()
        } else {
            stale
        }
    }
}
