//! `weir app diff`. The comments of the fields are the `--help` texts.

use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use itertools::{Itertools, chain};
use weir_common::config::Config;
use weir_common::problem::{ErrorCode, Problem};
use weir_planning::changes;
use weir_proto::v1;
use weir_proto::v1::deploy_application_response::Change;
use weir_status::application as json;

use super::args::DeployArgs;
use super::deploy;
use super::{backfill, text};
use crate::args::{duration, millis};
use crate::output::terminal::printable;
use crate::output::verdict;

#[derive(Debug, Clone, Args)]
pub struct DiffArgs {
    #[command(flatten)]
    pub deploy: DeployArgs,
    /// Records to read from each table. Default: 10000.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    records: Option<u32>,
    /// Stop reading after this time. Default: 5s.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    duration: Option<Duration>,
    /// Removed and added rows to show for each sink. Default: 20.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rows: Option<u32>,
}

pub async fn run(config: &Config, args: DiffArgs) -> anyhow::Result<()> {
    let options = v1::DiffOptions {
        records: args.records.unwrap_or(0),
        duration_ms: millis(args.duration.filter(|duration| !duration.is_zero())),
        shown_rows: args.rows.unwrap_or(0),
    };
    let submitted = deploy::submit(config, &args.deploy, Some(options)).await?;
    let (command, response, mut fields) = (submitted.command, submitted.response, submitted.fields);
    let too_old = "the job managers are too old to compare versions; upgrade them";
    let diff = response.diff.as_ref().context(too_old)?;
    fields["diff"] = json::diff(diff);
    if !diff.refusal.is_empty() {
        fields["verdict"] = "refused".into();
    }
    let text = printable(&report(&command.name, &response, diff));
    command.format.print(text, fields)?;
    anyhow::ensure!(
        !diff.has_failed,
        Problem::new(ErrorCode::JobFailed, diff.not_compared.clone())
    );
    deploy::check_connections(&response)
}

fn report(
    name: &str,
    response: &v1::DeployApplicationResponse,
    diff: &v1::ApplicationDiff,
) -> String {
    let changes = match (diff.from_version, changes::text(&response.changes, "  ")) {
        _ if response.change() == Change::Create => format!("{name} would be created."),
        (_, changes) if !changes.is_empty() => format!("Changes of {name}:\n{changes}"),
        (version, _) => format!("Nothing differs from version {version} of {name}."),
    };
    let has_other_code = response.changes.iter().any(|change| change.field == "code");
    let code = match diff.code.trim_end() {
        "" if has_other_code => "The code differs only in masked secrets, or is not a SQL script.",
        code => code,
    };
    let mut verdict = Vec::from_iter(response.verdict.iter().map(verdict::sentence));
    verdict.extend(backfill::of_deployment(response, "deploy"));
    verdict
        .extend((!diff.refusal.is_empty()).then(|| format!("Verdict: refused: {}", diff.refusal)));
    let mut sample = Vec::from_iter(diff.sample.iter().map(|sentence| format!("  {sentence}")));
    if !sample.is_empty() {
        let heading = "Sample, read with no row treated as late and all windows closed at its end:";
        sample.insert(0, heading.to_owned());
    }
    let outcome = (!diff.not_compared.is_empty() && !diff.has_failed)
        .then(|| format!("The rows were not compared: {}.", diff.not_compared));
    let prose = [verdict, sample, Vec::from_iter(outcome)];
    let prose = prose.map(|lines| lines.iter().map(|line| text::wrapped(line)).join("\n"));
    let parts = chain!(
        [changes, code.to_owned()],
        prose,
        diff.sinks.iter().map(sink)
    );
    parts.filter(|part| !part.is_empty()).join("\n\n")
}

fn sink(diff: &v1::SinkDiff) -> String {
    let (table, unchanged) = (&diff.table, diff.unchanged);
    let (removed, added) = (diff.removed, diff.added);
    let mut lines = vec![format!(
        "{table}: {removed} removed, {added} added, {unchanged} unchanged"
    )];
    for (sign, rows, count) in [
        ('-', &diff.removed_rows, removed),
        ('+', &diff.added_rows, added),
    ] {
        lines.extend(rows.iter().map(|row| format!("{sign} {row}")));
        let more = count.saturating_sub(rows.len() as u64);
        lines.extend((more > 0).then(|| format!("{sign} and {more} more")));
    }
    lines.join("\n")
}
