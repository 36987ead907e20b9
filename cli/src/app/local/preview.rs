//! `weir app preview`. Doc comments of the arguments are the `--help` texts.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::ValueHint::FilePath;
use serde_json::json;
use weir_common::config::Config;
use weir_common::problem::ErrorCode;
use weir_common::settings::TIME_ZONE;
use weir_expr::Zone;
use weir_session::executor::Table;
use weir_session::running::Rows;
use weir_trial::{SinkTable, Sinks, Style};

use super::sample::{End, sample};
use super::{LocalApplication, LocalPreview, plan_preview};
use crate::app::args::Overrides;
use crate::args::{JOB_MANAGER_VARIABLE, OutputFormat, ProgramArgs, RowFormat, duration};
use crate::client::{configured_addresses, connect};
use crate::develop::sql::print_rows;
use crate::output::errors::{message, problem_of, reported};
use crate::output::terminal::{notice, print, printable};
use crate::process::Interrupts;
use crate::project::Project;

/// Bounds the memory for one table.
const ROWS_MAX: u32 = 100_000;

#[derive(Debug, Clone, Args)]
pub struct PreviewArgs {
    /// Application file (YAML), SQL script or notebook.
    #[arg(value_hint = FilePath)]
    file: PathBuf,
    /// Rows to show for each sink.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=i64::from(ROWS_MAX)))]
    rows: u32,
    /// Stop reading after this time.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    duration: Duration,
    /// Override a job setting. Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Override a runtime property, for example input.topic=orders. Can be repeated.
    #[arg(long, value_name = "GROUP.KEY=VALUE")]
    property: Vec<String>,
    /// Replace all runtime properties with those of a JSON file in MSF's format.
    #[arg(long, value_name = "FILE", value_hint = FilePath)]
    properties: Option<PathBuf>,
    /// Comma-separated job managers of a cluster whose shared catalog the script uses.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    jobmanager: Vec<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    format: OutputFormat,
}

pub async fn run(config: &Config, env: Option<&str>, args: PreviewArgs) -> anyhow::Result<()> {
    let overrides = Overrides {
        settings: args.settings,
        property: args.property,
        program: ProgramArgs {
            properties: args.properties,
            ..ProgramArgs::default()
        },
        project: Project::find(&args.file, env)?,
        ..Overrides::default()
    };
    let service = match args.jobmanager.as_slice() {
        [] => None,
        addresses => Some(connect(config, addresses)?),
    };
    let application = LocalApplication::read(config, &args.file, overrides)?;
    application.definition.check_overrides()?;
    let planned = plan_preview(config, application, service.as_ref()).await;
    let LocalPreview { plan, _java } = match planned {
        Err(error) if service.is_none() => return Err(with_catalog_hint(config, error)),
        planned => planned?,
    };
    let zone = plan.graph.options.get(TIME_ZONE.key);
    let style = match args.format {
        OutputFormat::Text => {
            Style::Text(zone.and_then(|name| Zone::parse(name)).unwrap_or(Zone::Utc))
        }
        OutputFormat::Json => Style::Json,
    };
    let mut sinks = Sinks::new(&plan.sinks, style)?;
    let mut interrupts = Interrupts::catch()?;
    notice(&format!(
        "Reading the sources for up to {:?}. Nothing is written.",
        args.duration
    ));
    let wanted = args.rows;
    // The dead-letter sink is the last one.
    let has_letters = plan.graph.edges.iter().any(|edge| edge.dead_letters);
    let letters = plan.sinks.last().filter(|_| has_letters);
    let receive = |rows: Rows| {
        let table = sinks.table_of(rows.sink as usize);
        if let Some(table) = table.filter(|table| !is_full(table, wanted)) {
            rows.batches
                .iter()
                .try_for_each(|batch| table.apply(batch))?;
        }
        Ok(sinks.tables.iter().all(|table| is_full(table, wanted)))
    };
    let stop = interrupts.next();
    let end = sample(config, plan.graph, args.duration, stop, receive).await?;
    for table in &sinks.tables {
        let is_complete = end == End::InputEnded && table.content.total() <= u64::from(wanted);
        print_table(table, wanted as usize, is_complete, args.format)?;
    }
    let lacks_rows = |table: &SinkTable| {
        table.content.total() == 0 && letters.is_none_or(|sink| sink.table != table.name)
    };
    if end == End::Stopped && sinks.tables.iter().any(lacks_rows) {
        notice(
            "A sink has no rows yet. A window emits only when time has passed its end, and a \
             processing-time join when its table is loaded; raise --duration, or check where the \
             sources start reading.",
        );
    }
    Ok(())
}

/// A preview asks a service only on request, because it reads the tables with the user's credentials.
fn with_catalog_hint(config: &Config, error: anyhow::Error) -> anyhow::Error {
    let Some(problem) = problem_of(&error).filter(|problem| {
        problem.code == ErrorCode::SqlUnknownName && problem.message.contains("unknown table '")
    }) else {
        return error;
    };
    let address = std::env::var(JOB_MANAGER_VARIABLE)
        .ok()
        .filter(|address| !address.is_empty())
        .unwrap_or_else(|| configured_addresses(config).join(","));
    let text = format!(
        "{}\n  if it is in the shared catalog, add `--jobmanager {address}`",
        message(&error)
    );
    reported(text, problem)
}

/// The first rows of an updating table can still change.
fn is_full(table: &SinkTable, wanted: u32) -> bool {
    let limit = if table.updating { ROWS_MAX } else { wanted };
    table.content.total() > u64::from(limit)
}

fn print_table(
    table: &SinkTable,
    wanted: usize,
    is_complete: bool,
    format: OutputFormat,
) -> anyhow::Result<()> {
    if format == OutputFormat::Json {
        let rows = Vec::from_iter(table.json_rows().take(wanted)).join(", ");
        let name = json!(table.name);
        let line = format!(r#"{{"table": {name}, "complete": {is_complete}, "rows": [{rows}]}}"#);
        return print(line);
    }
    let extent = if is_complete { "complete" } else { "partial" };
    print(format!("{} ({extent})", printable(&table.name)))?;
    let fields = table.schema.fields().iter();
    let shown = Table {
        columns: fields.map(|field| field.name().clone()).collect(),
        boolean: None,
        rows: table.content.rows().take(wanted).cloned().collect(),
    };
    print_rows(RowFormat::Text, &shown)
}
