//! The calls of `ApplicationService`.

use std::time::Duration;

use weir_common::config::Config;
use weir_common::problem::Problem;
use weir_proto::v1;
use weir_session::Cluster;

use crate::args::{JobManagers, OutputFormat};
use crate::client::inspect::Subject;
use crate::client::{connect, given_or_configured};
use crate::output::errors::problem_of;
use crate::project::Project;

/// How long a call that waits for news stays open.
pub const LONG_POLL: Duration = Duration::from_secs(1);
/// How long a command that follows an operation or a log waits for the service to come back.
const OUTAGE_LIMIT: Duration = Duration::from_secs(300);

#[derive(Clone)]
pub struct Api {
    pub cluster: Cluster,
    pub addresses: Vec<String>,
}

/// A command about one application.
pub struct Command {
    pub api: Api,
    pub name: String,
    pub format: OutputFormat,
}

impl Command {
    pub fn subject(self) -> Subject {
        Subject {
            cluster: self.api.cluster,
            format: self.format,
            application: self.name,
            job_id: String::new(),
        }
    }
}

macro_rules! calls {
    ($($method:ident($request:ident) -> $response:ident;)*) => {$(
        pub async fn $method(&self, request: v1::$request) -> anyhow::Result<v1::$response> {
            let answer = self.cluster.client.applications().$method(request).await;
            Ok(answer.map_err(Problem::from)?.into_inner())
        }
    )*};
}

impl Api {
    pub fn new(
        config: &Config,
        given: &JobManagers,
        project: Option<&Project>,
    ) -> anyhow::Result<Self> {
        let given = given.in_environment(project.map(|project| &project.environment));
        let addresses = given_or_configured(config, &given);
        let cluster = connect(config, &addresses)?;
        Ok(Self { cluster, addresses })
    }

    pub fn command(&self, name: String, format: OutputFormat) -> Command {
        let api = self.clone();
        Command { api, name, format }
    }

    calls! {
        deploy_application(DeployApplicationRequest) -> DeployApplicationResponse;
        cancel_backfill(CancelBackfillRequest) -> CancelBackfillResponse;
        recover_applications(RecoverApplicationsRequest) -> RecoverApplicationsResponse;
        start_application(StartApplicationRequest) -> StartApplicationResponse;
        stop_application(StopApplicationRequest) -> StopApplicationResponse;
        rollback_application(RollbackApplicationRequest) -> RollbackApplicationResponse;
        delete_application(DeleteApplicationRequest) -> DeleteApplicationResponse;
        create_snapshot(CreateSnapshotRequest) -> CreateSnapshotResponse;
        delete_snapshot(DeleteSnapshotRequest) -> DeleteSnapshotResponse;
        export_snapshot(ExportSnapshotRequest) -> ExportSnapshotResponse;
        rescale_application(RescaleApplicationRequest) -> RescaleApplicationResponse;
        reset_event_time(ResetEventTimeRequest) -> ResetEventTimeResponse;
        skip_record(SkipRecordRequest) -> SkipRecordResponse;
        update_metadata(UpdateMetadataRequest) -> UpdateMetadataResponse;
        list_standalone_snapshots(ListStandaloneSnapshotsRequest) -> ListStandaloneSnapshotsResponse;
        list_applications(ListApplicationsRequest) -> ListApplicationsResponse;
        get_application(GetApplicationRequest) -> GetApplicationResponse;
        get_code(GetCodeRequest) -> GetCodeResponse;
        get_history(GetHistoryRequest) -> GetHistoryResponse;
        get_operation(GetOperationRequest) -> GetOperationResponse;
        list_snapshots(ListSnapshotsRequest) -> ListSnapshotsResponse;
        read_logs(ReadLogsRequest) -> ReadLogsResponse;
    }

    pub async fn application(&self, name: &str) -> anyhow::Result<v1::GetApplicationResponse> {
        let name = name.to_owned();
        self.get_application(v1::GetApplicationRequest {
            name,
            ..Default::default()
        })
        .await
    }

    /// Empty if it does not exist.
    pub async fn find(&self, name: &str) -> anyhow::Result<v1::GetApplicationResponse> {
        match self.application(name).await {
            Err(error) if is_not_found(&error) => Ok(Default::default()),
            found => found,
        }
    }

    pub async fn application_with_slots(
        &self,
        name: &str,
    ) -> anyhow::Result<v1::GetApplicationResponse> {
        let request = v1::GetApplicationRequest {
            name: name.to_owned(),
            with_replication_slots: true,
        };
        self.get_application(request).await
    }

    pub async fn history(
        &self,
        name: &str,
        compare_with: u64,
    ) -> anyhow::Result<v1::GetHistoryResponse> {
        let name = name.to_owned();
        (self.get_history(v1::GetHistoryRequest { name, compare_with })).await
    }

    pub async fn snapshots(&self, name: &str) -> anyhow::Result<Vec<v1::ApplicationSnapshot>> {
        let name = name.to_owned();
        let response = self.list_snapshots(v1::ListSnapshotsRequest { name });
        Ok(response.await?.snapshots)
    }

    /// A client whose calls wait while the service is unreachable, as it is during a restart.
    pub fn through_outage(&self) -> Self {
        let mut patient = self.clone();
        patient.cluster.client = patient.cluster.client.waiting_for(OUTAGE_LIMIT);
        patient
    }
}

/// Makes the retries of one request idempotent.
pub fn request_id() -> String {
    uuid::Uuid::new_v4().to_string()
}

pub fn is_not_found(error: &anyhow::Error) -> bool {
    problem_of(error).is_some_and(|problem| problem.status == tonic::Code::NotFound)
}
