//! `weir app reset-event-time` and `weir app skip-record`. The comments of the fields are the `--help` texts.

use anyhow::Context as _;
use clap::Args;
use weir_common::clock::Clock;
use weir_proto::v1;

use super::api::{Command, request_id};
use super::args::WaitArgs;

#[derive(Debug, Clone, Args)]
pub struct ResetEventTimeArgs {
    /// Move all later event times back to this time: 2026-03-01T08:00:00Z, a date in UTC, or a
    /// duration before now such as 10min. By default, event times in the future are forgotten.
    #[arg(long, value_name = "TIME", value_parser = time)]
    to: Option<i64>,
    /// Accept that windows which have already closed can be emitted again. Required.
    #[arg(long)]
    allow_repeated_output: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

#[derive(Debug, Clone, Args)]
pub struct SkipRecordArgs {
    /// The source table. Needed if several can have the record.
    #[arg(long)]
    table: Option<String>,
    /// TOPIC:PARTITION for Kafka, the shard ID for Kinesis, or the path of a file.
    #[arg(long)]
    split: String,
    /// The record's offset, sequence number or first byte in a file, as its error prints it.
    #[arg(long, value_name = "N")]
    offset: String,
    /// Stop skipping the record. The source does not go back to it.
    #[arg(long)]
    undo: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

fn time(text: &str) -> anyhow::Result<i64> {
    weir_client::parse_time(text.trim(), Clock::System.now_ms()).context(
        "expected a time such as 2026-03-01T08:00:00Z, a date in UTC, or a duration before now such as 10min",
    )
}

pub async fn reset_event_time(command: Command, args: ResetEventTimeArgs) -> anyhow::Result<()> {
    let request = v1::ResetEventTimeRequest {
        name: command.name.clone(),
        request_id: request_id(),
        to_ms: args.to,
        allow_repeated_output: args.allow_repeated_output,
        precondition: None,
    };
    let response = command.api.reset_event_time(request).await?;
    command.complete(response.operation, &args.wait).await
}

pub async fn skip_record(command: Command, args: SkipRecordArgs) -> anyhow::Result<()> {
    let request = v1::SkipRecordRequest {
        name: command.name.clone(),
        request_id: request_id(),
        table: args.table.unwrap_or_default(),
        split: args.split,
        offset: args.offset,
        undo: args.undo,
        precondition: None,
    };
    let response = command.api.skip_record(request).await?;
    command.complete(response.operation, &args.wait).await
}
