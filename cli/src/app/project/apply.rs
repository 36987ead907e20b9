//! Carries out a plan, one application at a time.

use std::io::{Write, stdout};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use weir_application::spec::SpecExt as _;
use weir_proto::v1;

use super::plan::Step;
use super::report;
use crate::app::api::{Api, Command, request_id};
use crate::app::args::WaitArgs;
use crate::app::wait::has_succeeded;
use crate::app::{deploy, tags};
use crate::args::OutputFormat;
use crate::output::terminal::notice;

/// Ends at the first failure, so that a mistake in a shared definition reaches one application.
pub async fn run(
    api: &Api,
    project: &str,
    steps: Vec<Step>,
    format: OutputFormat,
    timeout: Option<Duration>,
) -> anyhow::Result<()> {
    let no_wait = false;
    let wait = WaitArgs { no_wait, timeout };
    let total = steps.iter().filter(|step| step.action.is_change()).count();
    for (number, mut step) in (1..).zip(steps) {
        let fields = report::json(&step);
        if !step.action.is_change() {
            if format == OutputFormat::Json {
                writeln!(stdout(), "{fields}")?;
            }
            continue;
        }
        notice(&format!("[{number}/{total}] {}", report::headline(&step)));
        let command = api.command(step.name.clone(), format);
        let applied = async {
            let operation = match step.deployment.take() {
                Some((definition, mut request)) => {
                    (request.dry_run, request.request_id) = (false, request_id());
                    let response = deploy::send(api, &definition, &mut request).await?;
                    step.tags.remove_others(api, &step.name).await?;
                    response.operation
                }
                None => stop(&command, &wait, project, step.precondition).await?,
            };
            let operation = command.follow(operation, &wait).await?;
            command.report(operation, fields).await
        };
        let (done, name) = (number - 1, &command.name);
        applied.await.with_context(|| {
            format!(
                "{done} of {total} changes are applied, and the same command continues with {name}"
            )
        })?;
    }
    Ok(())
}

/// The tag comes first, so that the application starts again if it returns to the project.
async fn stop(
    command: &Command,
    wait: &WaitArgs,
    project: &str,
    precondition: Option<v1::Precondition>,
) -> anyhow::Result<Option<v1::ApplicationOperation>> {
    let name = command.name.clone();
    let current = command.api.application(&name).await?;
    let summary = current.application.unwrap_or_default();
    ensure!(
        tags::project_of(&summary) == Some(project),
        "{name} no longer belongs to this project"
    );
    let pruned = format!("{project}{}", tags::PRUNED);
    let request = v1::UpdateMetadataRequest {
        name: name.clone(),
        set_tags: [(tags::PROJECT.to_owned(), pruned)].into(),
        precondition: precondition.clone(),
        ..Default::default()
    };
    command.api.update_metadata(request).await?;
    let spec = current.version.unwrap_or_default().spec.unwrap_or_default();
    if !spec.takes_automatic_snapshots() && summary.status() == v1::ApplicationStatus::Running {
        let request = v1::CreateSnapshotRequest {
            name: name.clone(),
            request_id: request_id(),
            ..Default::default()
        };
        let operation = command.api.create_snapshot(request).await?.operation;
        let operation = command.follow(operation, wait).await?;
        if !operation.as_ref().is_none_or(has_succeeded) {
            return Ok(operation);
        }
    }
    let request = v1::StopApplicationRequest {
        name,
        request_id: request_id(),
        precondition,
        ..Default::default()
    };
    Ok(command.api.stop_application(request).await?.operation)
}
