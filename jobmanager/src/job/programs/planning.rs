//! Has a task manager run a program's main(), inspect Python or Java code, run tests or read tables, because
//! a job manager runs no user code and connects to no table.

use std::sync::Arc;
use std::time::Duration;

use tonic::Code;
use weir_common::ids::JobId;
use weir_common::retry::Retry;
use weir_proto::v1;

use crate::cluster::members::Tenant;
use crate::cluster::provisioning::{self, Reservation};
use crate::cluster::task_managers::call;
use crate::job::Jobs;
use weir_common::problem::{ErrorCode, Problem};

/// Includes the first download of a runtime library.
const TIMEOUT: Duration = Duration::from_secs(900);
/// Lets the task manager report its own timeout, which says more.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(10);
/// A task manager can be lost or scaled away during the call.
const TRIES: u32 = 3;

/// The application on whose task managers main() runs.
#[derive(Clone, Copy)]
pub struct Planner<'a> {
    pub jobs: &'a Arc<Jobs>,
    pub tenant: Tenant<'a>,
}

impl Planner<'_> {
    /// One result for each table, of which there must be at least one.
    pub async fn check_connections(
        self,
        tables: Vec<v1::TableUse>,
    ) -> Result<Vec<v1::TableConnection>, Problem> {
        let checked = self.send("check connections", |request| request.tables = tables);
        Ok(checked.await?.connections)
    }

    /// `task` names the work in messages, and `fill` sets its field of the request. The response may come from user code, so it
    /// deserves no more trust than a client's request.
    pub async fn send(
        self,
        task: &str,
        fill: impl FnOnce(&mut v1::PlanProgramRequest),
    ) -> Result<v1::PlanProgramResponse, Problem> {
        let jobs = self.jobs;
        let mut request = v1::PlanProgramRequest {
            cluster_id: jobs.env.cluster_id.clone(),
            log_id: JobId::random().as_str().to_owned(),
            profile: self.tenant.profile.to_owned(),
            timeout_ms: TIMEOUT.as_millis() as u64,
            ..Default::default()
        };
        fill(&mut request);
        let Tenant { owner, profile, .. } = self.tenant;
        jobs.planning_logs
            .lock()
            .follow(&request.log_id, owner, profile);
        let mut tries = 0;
        loop {
            tries += 1;
            let (address, _reservation) = self.task_manager(task).await?;
            tracing::info!(
                target: weir_common::job_logs::ROUTINE,
                application = owner,
                "asking {address} to {task}"
            );
            let mut client = jobs.cluster.task_managers.client(&address, profile)?;
            let planned = client.plan_program(request.clone());
            let status = match call("PlanProgram", TIMEOUT + TIMEOUT_MARGIN, planned).await {
                Ok(response) => return Ok(response),
                Err(status) => status,
            };
            match status.code() {
                // The answer of a release that does not know the request's field.
                _ if status.message().ends_with("the request has no program") => {
                    return Err(Problem::new(
                        ErrorCode::FailedPrecondition,
                        format!("the task managers are too old to {task}; upgrade them"),
                    ));
                }
                Code::InvalidArgument | Code::FailedPrecondition => return Err(status.into()),
                Code::Unavailable | Code::Unknown | Code::Cancelled if tries < TRIES => {
                    tokio::time::sleep(Retry::CALLS.delay(tries + 2)).await;
                }
                _ => {
                    return Err(Problem::new(
                        ErrorCode::Conflict,
                        format!(
                            "task manager {address} failed to {task}: {}",
                            status.message()
                        ),
                    ));
                }
            }
        }
    }

    /// Planning takes no slot, so a full task manager will do. The reservation makes the
    /// provisioner start a task manager, and keeps it from stopping an idle one.
    async fn task_manager(&self, task: &str) -> Result<(String, Option<Reservation>), Problem> {
        let jobs = self.jobs;
        let reserved = provisioning::reserve(&jobs.cluster, self.tenant, 1, None);
        if let Some(address) = self.choose() {
            return Ok((address, reserved.ok()));
        }
        let ready = async {
            let reservation = reserved?;
            reservation.ready().await.map(|()| reservation)
        };
        let reason = match (ready.await, self.choose()) {
            (reserved, Some(address)) => return Ok((address, reserved.ok())),
            (Ok(_), None) => "the task managers are too old; upgrade them".into(),
            (Err(error), None) => error.to_string(),
        };
        let message = format!("no task manager can {task}: {reason}");
        // A new leader has not heard from all task managers yet.
        let code = if jobs.is_settling() {
            ErrorCode::Unavailable
        } else {
            ErrorCode::FailedPrecondition
        };
        Err(Problem::new(code, message))
    }

    fn choose(&self) -> Option<String> {
        let members = self.jobs.cluster.members();
        let pool = members.pool_for(self.tenant);
        members.least_used(&pool).map(str::to_owned)
    }
}
