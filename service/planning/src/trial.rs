//! Plans a script for the tests that the service runs.

use weir_common::problem::ErrorCode;
use weir_proto::v1;

use crate::context::Candidate;
use crate::error::{Error, Result};
use crate::script::{Script, settings_of};
use crate::source::Source;

/// The script may use the Python functions and the jars of the target version. Refuses one that is not native.
pub async fn plan_for_tests(candidate: Candidate<'_>, script: String) -> Result<v1::JobGraph> {
    let Candidate { context, spec, .. } = candidate;
    let mut request = v1::DeployApplicationRequest {
        code: script.into_bytes(),
        code_kind: v1::program::Kind::Sql.into(),
        python_from_version: context.target_version().map_or(0, |target| target.number),
        ..Default::default()
    };
    let mut source = Source::of_request(candidate, &mut request).await?;
    source.inspect_python(candidate).await?;
    let Some(text) = &source.script else {
        unreachable!("the request has a script");
    };
    let planner = source.planner(candidate).await?;
    let script = Script {
        text,
        python: &source.python,
        planner: &*planner,
        settings: settings_of(candidate, None),
    };
    if let Some(hosted) = script.hosting(false).await? {
        let message = format!(
            "tests of SQL that needs Flink's planner are not supported, because its tables cannot be replaced: {}",
            hosted.reason
        );
        return Err(Error::failed(ErrorCode::Invalid, message));
    }
    let graph = script.with_parallelism(1).plan_for_trial().await?.graph;
    let version = v1::ApplicationVersion {
        spec: Some(spec.clone()),
        ..Default::default()
    };
    context.cluster.check_graph(&version, &graph).await?;
    Ok(graph)
}
