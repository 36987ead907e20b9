//! InferTable and TestScript. Both change nothing, and run on a task manager of the profile.

use std::sync::Arc;

use tonic::Status;
use weir_access::Principal;
use weir_application::reconcile::RecordExt;
use weir_application::spec;
use weir_common::ids::JobId;
use weir_proto::v1;

use crate::application::planning::candidate::invalid;
use crate::application::planning::site::Site;
use crate::application::planning::source::Source;
use crate::cluster::leadership::Leadership;
use crate::job::profile::Profile;
use crate::job::programs::{self, Uploads};
use crate::job::visibility::check_application;

const TESTS_BYTES: usize = 1 << 20;

pub async fn infer_table(
    leader: &Arc<Leadership>,
    caller: &Principal,
    request: v1::InferTableRequest,
) -> Result<v1::InferTableResponse, Status> {
    if request.source.is_empty() {
        return Err(Status::invalid_argument("source: the field is required"));
    }
    let record = leader.raft.view().read().application(&request.name);
    let spec = spec_of(record.as_deref(), &request.name, &request.profile);
    let site = site_of(leader, caller, record.as_deref(), &spec)?;
    programs::infer_table(site.task_managers(&spec), request).await
}

pub async fn test_script(
    leader: &Arc<Leadership>,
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
    let record = leader.raft.view().read().application(&request.name);
    let mut spec = spec_of(record.as_deref(), &request.name, &request.profile);
    spec.properties = request.properties;
    let site = site_of(leader, caller, record.as_deref(), &spec)?;
    let latest = site.record.and_then(RecordExt::target_version);
    let mut code = v1::DeployApplicationRequest {
        code: request.sql.into_bytes(),
        code_kind: v1::program::Kind::Sql.into(),
        python_from_version: latest.map_or(0, |version| version.number),
        ..Default::default()
    };
    let mut source = Source::of_request(&site, &spec, &mut code).await?;
    source.inspect_python(&site, &spec).await?;
    let tests = v1::PlannedTests {
        graph: Some(site.plan_for_tests(&spec, &source).await?),
        tests: request.tests,
    };
    programs::run_tests(site.task_managers(&spec), tests).await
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
fn site_of<'a>(
    leader: &'a Arc<Leadership>,
    caller: &Principal,
    record: Option<&'a v1::ApplicationRecord>,
    spec: &v1::ApplicationSpec,
) -> Result<Site<'a>, Status> {
    record.map_or(Ok(()), |record| check_application(caller, record))?;
    spec::validate(spec).map_err(invalid)?;
    let profile = Profile::named(leader, &spec.profile)?;
    profile.check_caller(caller)?;
    Ok(Site {
        leader,
        profile,
        record,
        uploads: Uploads::of(leader, caller).map_err(Status::from),
        reruns_main: false,
    })
}
