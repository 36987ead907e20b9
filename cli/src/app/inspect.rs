//! The commands that only read.

use serde_json::json;
use weir_proto::v1;
use weir_status::application as json;

use super::api::{Api, Command, LONG_POLL};
use super::args::{LogsArgs, ShowArgs};
use super::{backfill, text};
use crate::args::OutputFormat;
use crate::output::terminal::{Stream, notice, print, printable};

pub async fn list(
    api: Api,
    format: OutputFormat,
    is_shown: impl Fn(&v1::ApplicationSummary) -> bool,
) -> anyhow::Result<()> {
    let request = v1::ListApplicationsRequest::default();
    let mut applications = api.list_applications(request).await?.applications;
    applications.retain(is_shown);
    let objects = applications.iter().map(json::summary);
    format.print_each(text::applications(&applications), objects)?;
    if applications.is_empty() && format == OutputFormat::Text {
        notice("There are no applications. Create one with `weir app deploy FILE`.");
    }
    Ok(())
}

pub async fn status(Command { api, name, format }: Command) -> anyhow::Result<()> {
    let response = api.application_with_slots(&name).await?;
    format.print(text::status(&response), json::status(&response))
}

pub async fn history(Command { api, name, format }: Command) -> anyhow::Result<()> {
    let response = api.history(&name, 0).await?;
    let progress = if response.operations.iter().any(backfill::is_in_progress) {
        api.application(&name).await?.progress
    } else {
        String::new()
    };
    let fields = json::history(&name, &response, &progress);
    format.print(text::history(&response, &progress), fields)
}

pub async fn show(command: Command, args: ShowArgs) -> anyhow::Result<()> {
    let Command { api, name, format } = command;
    let version = match args.version {
        Some(version) => version,
        None => (api.application(&name).await?.version).map_or(0, |current| current.number),
    };
    let request = v1::GetCodeRequest {
        name: name.clone(),
        version,
    };
    let code = api.get_code(request).await?;
    match code.kind() {
        v1::program::Kind::Sql => {}
        v1::program::Kind::Unspecified => anyhow::bail!("version {version} of {name} has no code"),
        _ => anyhow::bail!(
            "version {version} of {name} is a Flink program, which cannot be printed; `weir app history {name} --format json` has its location"
        ),
    }
    if format == OutputFormat::Json {
        let (sql, masked) = (code.sql, code.masked);
        return print(json!({ "name": name, "version": version, "sql": sql, "masked": masked }));
    }
    // A file must get the code as it was deployed.
    let sql = match Stream::Stdout.size() {
        Some(_) => printable(&code.sql),
        None => code.sql,
    };
    print(sql.trim_end_matches('\n'))?;
    if code.masked {
        notice("Secrets are masked, because you have the viewer role.");
    }
    if code.has_python {
        notice("The version also has Python functions, which are not shown.");
    }
    Ok(())
}

pub async fn snapshots(Command { api, name, format }: Command) -> anyhow::Result<()> {
    let snapshots = api.snapshots(&name).await?;
    let objects = snapshots.iter().map(json::snapshot);
    format.print_each(text::snapshots(&snapshots), objects)
}

pub async fn logs(command: Command, args: LogsArgs) -> anyhow::Result<()> {
    let Command { api, name, format } = command;
    let mut request = v1::ReadLogsRequest {
        name,
        cursor: String::new(),
        // The API reads 0 as "all", so `--tail 0` asks for one line and discards it.
        tail: args.tail.map_or(0, |lines| lines.max(1)),
        wait_ms: 0,
    };
    let mut response = api.read_logs(request.clone()).await?;
    if args.tail == Some(0) {
        response.lines.clear();
    }
    loop {
        for line in &response.lines {
            format.print(text::log_line(line), json::log_line(line))?;
        }
        if !args.follow {
            return Ok(());
        }
        request.cursor = response.cursor;
        request.tail = 0;
        request.wait_ms = LONG_POLL.as_secs() * 1000;
        response = api.through_outage().read_logs(request.clone()).await?;
    }
}
