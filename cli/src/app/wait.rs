//! Follows an operation to its end and reports the outcome.

use std::time::Duration;

use anyhow::{Context, anyhow};
use serde_json::{Value, json};
use weir_common::problem::{ErrorCode, Problem};
use weir_common::units::format_duration;
use weir_proto::v1;
use weir_proto::v1::application_operation::{Kind, Status};
use weir_status::application as json;

use super::api::{Command, LONG_POLL, is_not_found};
use super::args::WaitArgs;
use super::progress::Progress;
use super::text;
use crate::args::OutputFormat;
use crate::output::errors::{Interrupted, reported};
use crate::output::terminal::print;
use crate::process::Interrupts;

/// Keeps the loop from spinning if the service answers without waiting.
const POLL_PAUSE: Duration = Duration::from_millis(10);

/// `None` if the request has changed nothing.
pub type Operation = Option<v1::ApplicationOperation>;

impl Command {
    pub async fn complete(&self, operation: Operation, wait: &WaitArgs) -> anyhow::Result<()> {
        let operation = self.follow(operation, wait).await?;
        self.report(operation, json!({})).await
    }

    /// Returns the operation once it has ended, or at once with `--no-wait`.
    pub async fn follow(&self, operation: Operation, wait: &WaitArgs) -> anyhow::Result<Operation> {
        let operation = match operation {
            Some(operation) if !wait.no_wait => operation,
            other => return Ok(other),
        };
        let mut interrupts = Interrupts::catch()?;
        let timeout = wait.timeout.unwrap_or(Duration::MAX);
        let (id, name) = (operation.id, &self.name);
        let continues = format!("operation {id} continues; see `weir app status {name}`");
        let interruption = interruption(&self.name, &operation);
        tokio::select! {
            ended = self.poll(operation) => ended.map(Some),
            () = interrupts.next() => Err(interruption),
            () = tokio::time::sleep(timeout) => {
                let waited = format_duration(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX));
                Err(Problem::new(ErrorCode::Timeout, format!("timed out after {waited}; {continues}")).into())
            }
        }
    }

    async fn poll(
        &self,
        mut operation: v1::ApplicationOperation,
    ) -> anyhow::Result<v1::ApplicationOperation> {
        let (mut progress, id, name) = (Progress::new(), operation.id, &self.name);
        progress.update(&operation, "");
        while operation.status() == Status::InProgress {
            let request = v1::GetOperationRequest {
                name: name.clone(),
                id,
                wait_ms: LONG_POLL.as_secs() * 1000,
                known_steps: u32::try_from(operation.steps.len()).unwrap_or(u32::MAX),
            };
            let waiting_for = match self.api.through_outage().get_operation(request).await {
                Ok(response) => {
                    operation = response.operation.context("the answer has no operation")?;
                    response.progress
                }
                // The operation's record is deleted with its application.
                Err(error) if is_not_found(&error) && operation.kind() == Kind::Delete => {
                    operation.set_status(Status::Successful);
                    String::new()
                }
                Err(error) => {
                    return Err(error.context(format!("cannot follow operation {id} of {name}")));
                }
            };
            progress.update(&operation, &waiting_for);
            tokio::time::sleep(POLL_PAUSE).await;
        }
        Ok(operation)
    }

    /// Prints the outcome, in JSON together with `fields`. Fails if the operation has failed.
    pub async fn report(&self, operation: Operation, mut fields: Value) -> anyhow::Result<()> {
        let name = self.name.clone();
        let json = operation.as_ref().map(json::operation);
        let operation = operation.unwrap_or_default();
        let outcome = match failure(&name, &operation) {
            Some(failure) => Err(failure),
            None => self.outcome(&operation).await,
        };
        if self.format == OutputFormat::Json {
            fields["name"] = name.into();
            fields["operation"] = json.into();
            print(fields)?;
        } else if let Ok(outcome) = &outcome {
            print(outcome)?;
        }
        outcome.map(drop)
    }

    async fn outcome(&self, operation: &v1::ApplicationOperation) -> anyhow::Result<String> {
        let (name, snapshot) = (&self.name, &operation.snapshot);
        let suffix = match (operation.status(), operation.kind()) {
            (Status::InProgress, _) => {
                let (kind, id) = (text::kind(operation), operation.id);
                return Ok(format!("{name}: {kind} in progress (operation {id})"));
            }
            (_, Kind::Delete) => return Ok(format!("{name}: deleted")),
            (_, Kind::DeleteSnapshot) => return Ok(format!("{name}: deleted snapshot {snapshot}")),
            (_, Kind::Stop) if !snapshot.is_empty() => format!(", snapshot {snapshot}"),
            _ => String::new(),
        };
        let response = self.api.through_outage().application(name).await?;
        if operation.kind() == Kind::Stop {
            text::warn(text::uncommitted_output(&response).as_slice());
        }
        Ok(text::headline(&response.application.unwrap_or_default()) + &suffix)
    }
}

pub fn has_succeeded(operation: &v1::ApplicationOperation) -> bool {
    operation.status() == Status::Successful
}

/// The error after Ctrl-C.
fn interruption(name: &str, operation: &v1::ApplicationOperation) -> anyhow::Error {
    let what = if operation.backfill {
        format!(
            "the backfill continues: `weir app status {name}` shows its progress, and `weir app cancel-backfill {name}` cancels it"
        )
    } else {
        "the operation continues, and `weir app status` shows its progress".to_owned()
    };
    anyhow!(Interrupted("interrupted")).context(format!("interrupted; {what}"))
}

fn failure(name: &str, operation: &v1::ApplicationOperation) -> Option<anyhow::Error> {
    let from = operation.from_version;
    let outcome = match operation.status() {
        Status::Unspecified | Status::InProgress | Status::Successful => return None,
        Status::Cancelled => "was cancelled".to_owned(),
        _ if operation.rolled_back => format!("failed and was rolled back to version {from}"),
        Status::Failed => "failed".to_owned(),
    };
    let kind = text::kind(operation);
    let text = format!("the {kind} operation of {name} {outcome}");
    Some(match Problem::of_operation(operation) {
        None => Problem::new(ErrorCode::Cancelled, text).into(),
        Some(cause) => reported(format!("{text}: {cause}"), cause),
    })
}
