//! ApplicationService. It checks each request, then passes it to the application's driver.

mod backfill;
mod deploy;
mod read;
mod repair;
mod resume;
mod snapshots;
mod transfer;
mod trial;

use std::sync::Arc;
use std::time::Duration;

use tonic::{Request, Response, Status};
use weir_access::Principal;
use weir_application::reconcile::{self, Accepted, Command, RecordExt as _, VersionExt as _};
use weir_application::spec;
use weir_application::spec::SpecError;
use weir_common::problem::Problem;
use weir_planning::files::Artifacts;
use weir_planning::storage::load_plan;
use weir_proto::v1;
use weir_proto::v1::application_service_server::ApplicationService;

use super::errors::planning_status;
use super::{Answer, Api, request_id};
use crate::api::errors::{check_snapshot_name, refused};
use crate::api::visibility::{check_application, visible_application};
use crate::application;
use crate::job::states::check_drainable;
use crate::leadership::Layers;
use crate::storage::files::StorageError;

const MAX_WAIT: Duration = Duration::from_secs(30);
/// A long poll also looks this often, for log lines and for the end of the leadership.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A call that changes an application.
struct Call {
    leader: Arc<Layers>,
    name: String,
    request_id: String,
    caller: Principal,
    precondition: Option<v1::Precondition>,
}

impl Call {
    fn find(&self) -> Result<Arc<v1::ApplicationRecord>, Status> {
        find(&self.leader, &self.caller, &self.name)
    }

    /// Whether the request has begun an operation before. If not, its precondition must hold.
    fn is_retry(&self, record: &v1::ApplicationRecord) -> Result<bool, Status> {
        if record.operation_of_request(&self.request_id).is_some() {
            return Ok(true);
        }
        let checked = reconcile::check_precondition(record, self.precondition.as_ref());
        checked.map(|()| false).map_err(refused)
    }

    /// The operation would take the job's own refusal for a transient one, and cancel it in the end.
    async fn check_drain(&self) -> Result<(), Status> {
        let record = self.find()?;
        let is_stopped = !record.state().job_active && record.state().queue.is_empty();
        if self.is_retry(&record)? || is_stopped {
            return Ok(());
        }
        let Some(version) = record
            .target_version()
            .filter(|version| version.is_planned())
        else {
            return Ok(());
        };
        let graph = load_plan(&self.leader.env.s3, &record, version)
            .await
            .map_err(StorageError::from)?;
        check_drainable(&graph).map_err(|refusal| Status::failed_precondition(refusal.to_string()))
    }

    /// Changes a record: the application's, or the one that has a standalone snapshot.
    async fn submit(
        &self,
        record: &str,
        command: Command,
        artifacts: Option<Artifacts>,
    ) -> Result<Accepted, Status> {
        let request = reconcile::Request {
            request_id: self.request_id.clone(),
            requested_by: self.caller.name.clone(),
            reason: String::new(),
            precondition: self.precondition.clone(),
            command,
        };
        let authorize =
            |record: &v1::ApplicationRecord| Ok(check_application(&self.caller, record)?);
        let applications = &self.leader.applications;
        Ok(application::submit(applications, record, request, artifacts, authorize).await?)
    }

    async fn send(&self, command: Command) -> Result<Option<v1::ApplicationOperation>, Status> {
        Ok(self.submit(&self.name, command, None).await?.operation)
    }
}

impl Api {
    async fn call(&self, caller: Principal, name: &str, request_id: &str) -> Result<Call, Status> {
        check_application_name(name)?;
        request_id::check_length(request_id)?;
        let leader = self.current().await?;
        application::follow_ended_job(&leader.applications, name).await?;
        Ok(Call {
            leader,
            name: name.to_owned(),
            request_id: request_id.to_owned(),
            caller,
            precondition: None,
        })
    }

    /// Repeats `look` until it reports that the answer is ready, or `wait_ms` have passed.
    async fn poll<T>(
        &self,
        wait_ms: u64,
        mut look: impl FnMut(&Layers) -> Result<(T, bool), Status>,
    ) -> Answer<T> {
        let deadline = tokio::time::Instant::now() + Duration::from_millis(wait_ms).min(MAX_WAIT);
        let mut changes = self.current().await?.applications.changes();
        loop {
            let (answer, is_ready) = look(&*self.leader.get()?)?;
            let now = tokio::time::Instant::now();
            if is_ready || now >= deadline {
                return Ok(Response::new(answer));
            }
            let changed =
                tokio::time::timeout(POLL_INTERVAL.min(deadline - now), changes.changed());
            if let Ok(Err(_)) = changed.await {
                return Ok(Response::new(answer));
            }
        }
    }
}

/// Opens a request with the fields `name`, `request_id` and `precondition`.
macro_rules! conditional_call {
    ($api:ident, $request:ident) => {{
        let (caller, request) = open($request)?;
        let mut call = $api
            .call(caller, &request.name, &request.request_id)
            .await?;
        call.precondition.clone_from(&request.precondition);
        (call, request)
    }};
}

#[tonic::async_trait]
impl ApplicationService for Api {
    async fn deploy_application(
        &self,
        request: Request<v1::DeployApplicationRequest>,
    ) -> Answer<v1::DeployApplicationResponse> {
        let (caller, mut request) = open(request)?;
        let spec = request.spec.take();
        let spec = spec.ok_or_else(|| Status::invalid_argument("spec: the field is required"))?;
        let mut call = self.call(caller, &spec.name, &request.request_id).await?;
        call.precondition = request.precondition.take();
        deploy::deploy(&call, spec, request)
            .await
            .map(Response::new)
    }

    async fn infer_table(
        &self,
        request: Request<v1::InferTableRequest>,
    ) -> Answer<v1::InferTableResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let response = trial::infer_table(&leader, &caller, request).await?;
        Ok(Response::new(response))
    }

    async fn test_script(
        &self,
        request: Request<v1::TestScriptRequest>,
    ) -> Answer<v1::TestScriptResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let response = trial::test_script(&leader, &caller, request).await?;
        Ok(Response::new(response))
    }

    async fn start_application(
        &self,
        request: Request<v1::StartApplicationRequest>,
    ) -> Answer<v1::StartApplicationResponse> {
        let (call, request) = conditional_call!(self, request);
        let operation = resume::start(&call, request).await?;
        Ok(Response::new(v1::StartApplicationResponse { operation }))
    }

    async fn stop_application(
        &self,
        request: Request<v1::StopApplicationRequest>,
    ) -> Answer<v1::StopApplicationResponse> {
        let (call, request) = conditional_call!(self, request);
        let command = match (request.drain, request.force) {
            (true, true) => {
                return Err(Status::invalid_argument(
                    "a forced stop cannot drain the job; set only one of force and drain",
                ));
            }
            (true, false) => {
                call.check_drain().await?;
                Command::Drain
            }
            (false, force) => Command::Stop { force },
        };
        let operation = call.send(command).await?;
        Ok(Response::new(v1::StopApplicationResponse { operation }))
    }

    async fn cancel_backfill(
        &self,
        request: Request<v1::CancelBackfillRequest>,
    ) -> Answer<v1::CancelBackfillResponse> {
        let (caller, request) = open(request)?;
        let call = self.call(caller, &request.name, "").await?;
        let operation = call
            .send(Command::CancelBackfill {
                operation: request.operation_id,
            })
            .await?;
        Ok(Response::new(v1::CancelBackfillResponse { operation }))
    }

    async fn rollback_application(
        &self,
        request: Request<v1::RollbackApplicationRequest>,
    ) -> Answer<v1::RollbackApplicationResponse> {
        let (call, request) = conditional_call!(self, request);
        resume::rollback(&call, &request).await.map(Response::new)
    }

    async fn delete_application(
        &self,
        request: Request<v1::DeleteApplicationRequest>,
    ) -> Answer<v1::DeleteApplicationResponse> {
        let (call, request) = conditional_call!(self, request);
        let record = call.find()?;
        let context = application::planning::context(&call.leader.applications, Some(&record));
        weir_planning::ledger::check_deletion(context, &record, &request)
            .await
            .map_err(planning_status)?;
        snapshots::check_room_for_remainder(&call.leader, &call.name)?;
        let keep_snapshots = request.keep_snapshots;
        snapshots::check_not_borrowed(&call.leader, &call.name, keep_snapshots).await?;
        if request.drop_replication_slots {
            if keep_snapshots || request.precondition.is_some() {
                return Err(Status::invalid_argument(
                    "drop_replication_slots cannot be combined with a precondition, or with keep_snapshots, because no snapshot can be restored without its slots",
                ));
            }
            let dropped =
                application::planning::drop_replication_slots(&call.leader.applications, &record);
            Box::pin(dropped).await.map_err(planning_status)?;
        }
        let operation = call.send(Command::Delete { keep_snapshots }).await?;
        Ok(Response::new(v1::DeleteApplicationResponse { operation }))
    }

    async fn rescale_application(
        &self,
        request: Request<v1::RescaleApplicationRequest>,
    ) -> Answer<v1::RescaleApplicationResponse> {
        let (call, request) = conditional_call!(self, request);
        deploy::rescale(&call, request.parallelism)
            .await
            .map(Response::new)
    }

    async fn reset_event_time(
        &self,
        request: Request<v1::ResetEventTimeRequest>,
    ) -> Answer<v1::ResetEventTimeResponse> {
        let (call, request) = conditional_call!(self, request);
        repair::reset_event_time(&call, &request)
            .await
            .map(Response::new)
    }

    async fn skip_record(
        &self,
        request: Request<v1::SkipRecordRequest>,
    ) -> Answer<v1::SkipRecordResponse> {
        let (call, request) = conditional_call!(self, request);
        repair::skip_record(&call, request).await.map(Response::new)
    }

    async fn update_metadata(
        &self,
        request: Request<v1::UpdateMetadataRequest>,
    ) -> Answer<v1::UpdateMetadataResponse> {
        let (caller, request) = open(request)?;
        let mut call = self.call(caller, &request.name, "").await?;
        call.precondition.clone_from(&request.precondition);
        snapshots::update_metadata(&call, request).await?;
        Ok(Response::new(v1::UpdateMetadataResponse {}))
    }

    async fn create_snapshot(
        &self,
        request: Request<v1::CreateSnapshotRequest>,
    ) -> Answer<v1::CreateSnapshotResponse> {
        let (call, request) = conditional_call!(self, request);
        snapshots::create(&call, request).await.map(Response::new)
    }

    async fn delete_snapshot(
        &self,
        request: Request<v1::DeleteSnapshotRequest>,
    ) -> Answer<v1::DeleteSnapshotResponse> {
        let (caller, request) = open(request)?;
        let call = self
            .call(caller, &request.name, &request.request_id)
            .await?;
        snapshots::delete(&call, request).await.map(Response::new)
    }

    async fn export_snapshot(
        &self,
        request: Request<v1::ExportSnapshotRequest>,
    ) -> Answer<v1::ExportSnapshotResponse> {
        let (caller, request) = open(request)?;
        let call = self
            .call(caller, &request.name, &request.request_id)
            .await?;
        transfer::export(&call, request).await.map(Response::new)
    }

    async fn import_snapshot(
        &self,
        request: Request<v1::ImportSnapshotRequest>,
    ) -> Answer<v1::ImportSnapshotResponse> {
        let (caller, request) = open(request)?;
        let call = self
            .call(caller, &request.snapshot, &request.request_id)
            .await?;
        transfer::import(&call, request).await.map(Response::new)
    }

    async fn recover_applications(
        &self,
        request: Request<v1::RecoverApplicationsRequest>,
    ) -> Answer<v1::RecoverApplicationsResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let recovered =
            application::recovery::on_request(&leader.applications, &request, &caller.name);
        Ok(Response::new(recovered.await?))
    }

    async fn list_standalone_snapshots(
        &self,
        request: Request<v1::ListStandaloneSnapshotsRequest>,
    ) -> Answer<v1::ListStandaloneSnapshotsResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let listed = snapshots::list_standalone(&leader, &caller, &request.snapshot).await;
        Ok(Response::new(listed))
    }

    async fn list_applications(
        &self,
        request: Request<v1::ListApplicationsRequest>,
    ) -> Answer<v1::ListApplicationsResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let listed = read::list(&leader, &caller, request.with_target_versions);
        Ok(Response::new(listed))
    }

    async fn get_code(&self, request: Request<v1::GetCodeRequest>) -> Answer<v1::GetCodeResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let record = find(&leader, &caller, &request.name)?;
        let code = read::code(&leader, &record, request.version, &caller).await;
        code.map(Response::new)
    }

    async fn get_application(
        &self,
        request: Request<v1::GetApplicationRequest>,
    ) -> Answer<v1::GetApplicationResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let record = find(&leader, &caller, &request.name)?;
        let mut details = read::details(&leader, &record, &caller);
        if request.with_replication_slots {
            let context = application::planning::context(&leader.applications, Some(&record));
            details.replication_slots =
                weir_planning::cdc::slots(context, details.job.as_ref()).await;
        }
        Ok(Response::new(details))
    }

    async fn get_history(
        &self,
        request: Request<v1::GetHistoryRequest>,
    ) -> Answer<v1::GetHistoryResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let record = find(&leader, &caller, &request.name)?;
        let history = read::history(&leader, &record, request.compare_with, &caller);
        Ok(Response::new(history))
    }

    async fn get_operation(
        &self,
        request: Request<v1::GetOperationRequest>,
    ) -> Answer<v1::GetOperationResponse> {
        let (caller, request) = open(request)?;
        let look = |leader: &Layers| {
            let record = find(leader, &caller, &request.name)?;
            read::operation(leader, &record, &request)
        };
        self.poll(request.wait_ms, look).await
    }

    async fn list_snapshots(
        &self,
        request: Request<v1::ListSnapshotsRequest>,
    ) -> Answer<v1::ListSnapshotsResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let mut snapshots = find(&leader, &caller, &request.name)?.snapshots.clone();
        for snapshot in &mut snapshots {
            leader.applications.exports.add_progress(snapshot);
        }
        Ok(Response::new(v1::ListSnapshotsResponse { snapshots }))
    }

    async fn read_logs(
        &self,
        request: Request<v1::ReadLogsRequest>,
    ) -> Answer<v1::ReadLogsResponse> {
        let (caller, request) = open(request)?;
        let look = |leader: &Layers| {
            let record = find(leader, &caller, &request.name)?;
            let response = read::logs(leader, &record, &request)?;
            let is_ready = !response.lines.is_empty();
            Ok((response, is_ready))
        };
        self.poll(request.wait_ms, look).await
    }
}

fn open<T>(request: Request<T>) -> Result<(Principal, T), Status> {
    Ok((Principal::of(&request)?, request.into_inner()))
}

fn find(
    leader: &Layers,
    caller: &Principal,
    name: &str,
) -> Result<Arc<v1::ApplicationRecord>, Status> {
    check_application_name(name)?;
    visible_application(&leader.term.view(), caller, name)
}

fn check_application_name(name: &str) -> Result<(), Status> {
    spec::check_name(name)
        .map_err(|error| Problem::from(SpecError::new(&["name"], error.to_string())).into())
}
