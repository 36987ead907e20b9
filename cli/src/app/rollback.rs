//! `weir app rollback`.

use weir_proto::v1;
use weir_status::application as json;

use super::api::{Command, request_id};
use super::args::RollbackArgs;
use super::{backfill, text};

pub async fn run(command: Command, args: RollbackArgs) -> anyhow::Result<()> {
    let request = v1::RollbackApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        to_version: args.to.unwrap_or(0),
        allow_repeated_output: args.allow_repeated_output,
        stored_plan: args.stored_plan,
        backfill: args.replay.to_proto(),
        dry_run: args.dry_run,
        ..Default::default()
    };
    let response = command.api.rollback_application(request).await?;
    text::warn(&response.warnings);
    let changes = match response.operation.as_ref().filter(|_| args.dry_run) {
        Some(planned) => Some(changes(&command, planned).await?),
        None => None,
    };
    let fields = json::rollback(&command.name, &response, changes.as_deref());
    let fields = crate::output::verdict::with_fields(fields, response.verdict.as_ref());
    let verdict = response.verdict.as_ref();
    let plan = backfill::plan_or_hint(verdict, response.backfill.as_ref(), "roll back");
    if let Some(changes) = changes {
        let outlook = text::rollback_dry_run(&command.name, &response, &changes, &plan);
        return command.format.print(outlook, fields);
    }
    text::announce(verdict, &plan);
    let operation = command.follow(response.operation, &args.wait).await?;
    command.report(operation, fields).await
}

/// From the version that the rollback leaves to the one that it returns to.
async fn changes(
    command: &Command,
    planned: &v1::ApplicationOperation,
) -> anyhow::Result<Vec<v1::FieldChange>> {
    let history = command.api.history(&command.name, planned.from_version);
    let versions = history.await?.versions;
    let version = (versions.into_iter()).find(|it| it.number == planned.to_version);
    let mut changes = version.unwrap_or_default().changes;
    // The history compares the older version with the newer one.
    if planned.to_version < planned.from_version {
        for change in &mut changes {
            std::mem::swap(&mut change.old_value, &mut change.new_value);
        }
    }
    Ok(changes)
}
