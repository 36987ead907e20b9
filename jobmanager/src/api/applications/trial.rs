//! InferTable and TestScript. Both change nothing, and run on a task manager of the profile.

use std::sync::Arc;

use tonic::Status;
use weir_access::Principal;
use weir_application::reconcile::RecordExt;
use weir_application::spec;
use weir_common::ids::JobId;
use weir_planning::trial::plan_for_tests;
use weir_proto::v1;

use crate::api::errors::planning_status;
use crate::api::visibility::check_application;
use crate::application::planning::Workspace;
use crate::job::profile::Profile;
use crate::job::programs::Uploads;
use crate::leadership::Layers;

const TESTS_BYTES: usize = 1 << 20;

pub async fn infer_table(
    leader: &Arc<Layers>,
    caller: &Principal,
    request: v1::InferTableRequest,
) -> Result<v1::InferTableResponse, Status> {
    if request.source.is_empty() {
        return Err(Status::invalid_argument("source: the field is required"));
    }
    let record = leader.term.view().application(&request.name);
    let spec = spec_of(record.as_deref(), &request.name, &request.profile);
    let workspace = workspace_of(leader, caller, record.as_deref(), &spec)?;
    let planner = workspace.task_managers();
    let inferred = planner.send("infer a table", |it| it.infer = Some(request));
    Ok(inferred.await?.inferred.unwrap_or_default())
}

pub async fn test_script(
    leader: &Arc<Layers>,
    caller: &Principal,
    request: v1::TestScriptRequest,
) -> Result<v1::TestScriptResponse, Status> {
    if request.sql.is_empty() {
        return Err(Status::invalid_argument("sql: the script is empty"));
    }
    if request.tests.len() > TESTS_BYTES {
        return Err(Status::invalid_argument(format!(
            "tests: the limit is {} MiB; run larger ones with `weir test`",
            TESTS_BYTES >> 20
        )));
    }
    let record = leader.term.view().application(&request.name);
    let mut spec = spec_of(record.as_deref(), &request.name, &request.profile);
    spec.properties = request.properties;
    let workspace = workspace_of(leader, caller, record.as_deref(), &spec)?;
    let graph = plan_for_tests(workspace.candidate(), request.sql)
        .await
        .map_err(planning_status)?;
    let tests = v1::PlannedTests {
        graph: Some(graph),
        tests: request.tests,
        comparison: None,
    };
    let planner = workspace.task_managers();
    let tested = planner.send("run tests", |request| request.tests = Some(tests));
    Ok(tested.await?.tested.unwrap_or_default())
}

/// That of the application's latest version, if there is one.
fn spec_of(
    record: Option<&v1::ApplicationRecord>,
    name: &str,
    profile: &str,
) -> v1::ApplicationSpec {
    let latest = record.and_then(RecordExt::target_version);
    let mut spec = latest
        .and_then(|version| version.spec.clone())
        .unwrap_or_default();
    // A worker's output goes to the log of the application with this name.
    spec.name = if name.is_empty() {
        JobId::random().as_str().to_owned()
    } else {
        name.to_owned()
    };
    if !profile.is_empty() {
        profile.clone_into(&mut spec.profile);
    }
    spec
}

/// The caller needs the rights to deploy `spec`.
fn workspace_of<'a>(
    leader: &'a Arc<Layers>,
    caller: &Principal,
    record: Option<&'a v1::ApplicationRecord>,
    spec: &'a v1::ApplicationSpec,
) -> Result<Workspace<'a>, Status> {
    record.map_or(Ok(()), |record| check_application(caller, record))?;
    spec::validate(spec).map_err(|error| planning_status(error.into()))?;
    let profile = Profile::named(&leader.storage, &spec.profile)?;
    profile.check_caller(caller)?;
    Ok(Workspace {
        applications: &leader.applications,
        profile,
        record,
        uploads: Uploads::of(&leader.storage, caller).map_err(Into::into),
        spec,
    })
}
