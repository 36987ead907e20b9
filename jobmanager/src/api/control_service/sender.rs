//! Keeps a task manager with a profile's token to that profile's task managers and jobs.

use tonic::{Request, Status};
use weir_access::{Principal, Role};
use weir_proto::v1;

use crate::leadership::Layers;

/// `None` without authentication.
pub struct Sender(Option<Principal>);

impl Sender {
    pub fn of<T>(request: &Request<T>) -> Self {
        Self(request.extensions().get().cloned())
    }

    fn profile(&self) -> Option<&str> {
        self.0.as_ref()?.member_profile()
    }

    pub fn check_registration(
        &self,
        leader: &Layers,
        request: &v1::RegisterTaskManagerRequest,
    ) -> Result<(), Status> {
        let is_member = self
            .0
            .as_ref()
            .is_some_and(|principal| principal.role == Role::Member);
        if is_member && self.profile().unwrap_or_default() != request.profile {
            return Err(Status::permission_denied(format!(
                "permission denied: the task manager's token does not match its taskmanager.profile ('{}'); \
                 set auth.cluster_token_file to that profile's token",
                request.profile
            )));
        }
        let defined = leader.env.config.profiles.get(&request.profile);
        defined.map_err(|error| Status::failed_precondition(error.to_string()))?;
        if request.pool.contains('@') {
            return Err(Status::invalid_argument(
                "taskmanager.pool must be the name of an application",
            ));
        }
        self.check_task_manager(leader, &request.task_manager_id)
    }

    pub fn check_task_manager(&self, leader: &Layers, id: &str) -> Result<(), Status> {
        match self.profile() {
            Some(profile) if leader.cluster.members().is_foreign(id, profile) => {
                Err(self.denial("task manager", id))
            }
            _ => Ok(()),
        }
    }

    /// True for an unknown job, which the task manager has to be told to cancel.
    pub fn may_report(&self, leader: &Layers, job_id: &str) -> bool {
        self.profile().is_none_or(|profile| {
            let job = leader.term.view().job(job_id);
            job.is_none_or(|job| job.profile == profile)
        })
    }

    pub fn check_job(&self, leader: &Layers, job_id: &str) -> Result<(), Status> {
        if self.may_report(leader, job_id) {
            return Ok(());
        }
        Err(self.denial("job", job_id))
    }

    fn denial(&self, kind: &str, id: &str) -> Status {
        let profile = self.profile().unwrap_or_default();
        Status::permission_denied(format!(
            "permission denied: {kind} {id} does not belong to profile '{profile}'"
        ))
    }
}
