//! What `weir app` says about a backfill, and `weir app cancel-backfill`.

use serde_json::json;
use weir_proto::v1;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::edit_verdict::Kind;
use weir_status::application as json;

use super::api::Command;
use super::text;

pub fn is_in_progress(operation: &v1::ApplicationOperation) -> bool {
    operation.backfill && operation.status() == Status::InProgress
}

/// The lines after a verdict: the plan of the backfill, or the offer of one. `verb` is such as "deploy".
pub fn plan_or_hint(
    verdict: Option<&v1::EditVerdict>,
    plan: Option<&v1::BackfillPlan>,
    verb: &str,
) -> Vec<String> {
    let would_help = verdict
        .is_some_and(|verdict| verdict.kind() == Kind::FromNowOn && !verdict.excludes_backfill);
    let mut lines = Vec::new();
    if let Some(plan) = plan {
        lines.push("Backfill: the new version replays the input, then takes over.".to_owned());
        lines.extend(plan.sinks.iter().map(|sentence| format!("  {sentence}")));
    } else if would_help {
        lines.push(format!(
            "To cover the earlier rows too, {verb} with --backfill. That adds no rows to an append-only table that the application already writes."
        ));
    }
    lines
}

/// [`plan_or_hint`] for a deployment.
pub fn of_deployment(response: &v1::DeployApplicationResponse, verb: &str) -> Vec<String> {
    plan_or_hint(response.verdict.as_ref(), response.backfill.as_ref(), verb)
}

pub async fn cancel(Command { api, name, format }: Command) -> anyhow::Result<()> {
    // With the ID, the call can be repeated after a change of leader.
    let latest = api.application(&name).await?.operation;
    let backfill = latest.filter(is_in_progress);
    let request = v1::CancelBackfillRequest {
        name: name.clone(),
        operation_id: backfill.map_or(0, |operation| operation.id),
    };
    let operation = api.cancel_backfill(request).await?.operation;
    let summary = api.application(&name).await?.application;
    let headline = text::headline(&summary.unwrap_or_default());
    let fields = json!({ "name": name, "operation": operation.as_ref().map(json::operation) });
    let result = text::result(&operation.unwrap_or_default());
    format.print(format!("{headline}, backfill {result}"), fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backfill_is_offered_unless_the_verdict_rules_it_out() {
        for (excludes_backfill, hints) in [(false, 1), (true, 0)] {
            let kind = Kind::FromNowOn.into();
            let verdict = v1::EditVerdict {
                kind,
                excludes_backfill,
                ..Default::default()
            };
            assert_eq!(plan_or_hint(Some(&verdict), None, "deploy").len(), hints);
        }
    }
}
