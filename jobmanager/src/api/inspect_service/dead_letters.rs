//! Has a task manager of the application's profile read its dead-letter table.

use tonic::Status;
use weir_access::Principal;
use weir_application::reconcile::RecordExt as _;
use weir_application::spec::SpecExt as _;
use weir_planning::Previous;
use weir_proto::v1;

use crate::api::errors::planning_status;
use crate::application::planning;
use crate::cluster::members::Tenant;
use crate::job::profile::Profile;
use crate::job::programs::Planner;
use crate::leadership::Layers;

const DEFAULT_LETTERS: u32 = 20;
const MAX_LETTERS: u32 = 1000;
const DEFAULT_DURATION_MS: u64 = 10_000;
const MAX_DURATION_MS: u64 = 60_000;

pub async fn read(
    leader: &Layers,
    caller: &Principal,
    request: &v1::ReadDeadLettersRequest,
) -> Result<v1::ReadDeadLettersResponse, Status> {
    if request.max_letters > MAX_LETTERS || request.duration_ms > MAX_DURATION_MS {
        let seconds = MAX_DURATION_MS / 1000;
        return Err(Status::invalid_argument(format!(
            "a read of dead letters is limited to {MAX_LETTERS} letters and {seconds} seconds"
        )));
    }
    let name = &request.application;
    let record = super::visible_application(&leader.term.view(), caller, name)?;
    let context = planning::context(&leader.applications, Some(&record));
    let latest = Previous::load(context, record.target_version()).await;
    let Some(latest) = latest.map_err(planning_status)? else {
        return Err(Status::failed_precondition(format!(
            "application '{name}' has no planned version; deploy one first"
        )));
    };
    let Some(sink) = weir_planning::dead_letters::table(&latest.plan) else {
        return Ok(v1::ReadDeadLettersResponse::default());
    };
    let response = match weir_planning::dead_letters::read(sink, context.connectors) {
        Err(error) => v1::ReadDeadLettersResponse {
            unreadable: error.to_string(),
            ..Default::default()
        },
        Ok(read) => {
            let spec = latest.version.spec.clone().unwrap_or_default();
            let profile = Profile::named(&leader.storage, &spec.profile)?;
            profile.check_caller(caller)?;
            let task_managers = Planner {
                jobs: &leader.applications.jobs,
                tenant: Tenant {
                    owner: name,
                    profile: &profile.name,
                    is_dedicated: spec.is_dedicated() || record.state().dedicated,
                },
            };
            let read = v1::DeadLetterRead {
                job_options: latest.plan.options.clone(),
                max_letters: match request.max_letters {
                    0 => DEFAULT_LETTERS,
                    letters => letters,
                },
                duration_ms: match request.duration_ms {
                    0 => DEFAULT_DURATION_MS,
                    duration_ms => duration_ms,
                },
                ..read
            };
            let read = task_managers.send("read dead letters", |it| it.dead_letters = Some(read));
            read.await?.dead_letters.unwrap_or_default()
        }
    };
    Ok(v1::ReadDeadLettersResponse {
        table: sink.table.clone(),
        connector: sink.connector.clone(),
        ..response
    })
}
