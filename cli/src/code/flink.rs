//! `weir flink`, and the installation of a runtime library on first use.

use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, Subcommand};
use include_dir::{Dir, DirEntry, include_dir};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use parking_lot::Mutex;
use serde_json::{Value, json};
use weir_common::config::{Config, JavaConfig};
use weir_flink::{
    Connector, ConnectorError, HostFile, Java, Library, Line, Progress, PyFlinkError, Runtime,
    RuntimeError, Status,
};

use crate::args::OutputFormat;
use crate::output::listing;
use crate::output::terminal::{Stream, notice};

static HOST: Dir<'static> = include_dir!("$CARGO_MANIFEST_DIR/../languages/java/host");

#[derive(Debug, Subcommand)]
pub enum FlinkCommand {
    /// Download and verify runtime libraries ahead of their first use, or repair them.
    Install(InstallArgs),
    /// Show the supported Flink versions and connectors, and which of them are installed.
    List {
        /// Output format. JSON has one object per version.
        #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
        format: OutputFormat,
    },
}

#[derive(Debug, Args)]
pub struct InstallArgs {
    /// The Flink versions to install, for example 1.20. Default: all, or the one that --connector needs.
    #[arg(value_name = "VERSION")]
    versions: Vec<Line>,
    /// Also install a connector's jars: postgres-cdc, mysql-cdc, iceberg or paimon. Can be repeated.
    #[arg(long = "connector", value_name = "NAME", value_delimiter = ',')]
    connectors: Vec<Connector>,
    /// Also install PyFlink, unless the Python interpreter already has it.
    #[arg(long)]
    python: bool,
    /// Output format. JSON has one object per version.
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    format: OutputFormat,
}

impl InstallArgs {
    fn lines(&self) -> Result<Vec<Line>, ConnectorError> {
        let is_wanted = |line: &Line| self.versions.contains(line);
        match (self.versions.first(), self.connectors.first()) {
            (None, None) => Ok(Line::ALL.to_vec()),
            (None, Some(_)) => Ok(vec![Connector::LINE]),
            (Some(&line), Some(&connector)) if !self.versions.contains(&Connector::LINE) => {
                Err(ConnectorError::WrongLine { connector, line })
            }
            (Some(_), _) => Ok(Vec::from_iter(Line::ALL.into_iter().filter(is_wanted))),
        }
    }
}

/// Hands the embedded Java sources to the runtime library. Call it before anything needs a JVM.
pub fn register_host() {
    let mut files = Vec::new();
    let mut entries: Vec<_> = HOST.entries().iter().collect();
    while let Some(entry) = entries.pop() {
        match entry {
            DirEntry::Dir(dir) => entries.extend(dir.entries()),
            DirEntry::File(file) => files.push(HostFile {
                path: file.path(),
                content: file.contents(),
            }),
        }
    }
    weir_flink::register_host(files);
}

/// [`weir_flink::prepare`] with progress on standard error.
pub async fn prepare(config: &JavaConfig, line: Line) -> Result<Arc<Runtime>, RuntimeError> {
    weir_flink::prepare_with(config, line, &TerminalProgress::default()).await
}

/// [`weir_flink::pyflink`] with progress on standard error.
pub async fn pyflink(config: &Config, line: Line) -> Result<PathBuf, PyFlinkError> {
    let configured = config.python.executable.as_deref();
    weir_flink::pyflink(&config.java, configured, line, &TerminalProgress::default()).await
}

pub async fn run(config: &Config, command: FlinkCommand) -> anyhow::Result<()> {
    match command {
        FlinkCommand::Install(args) => install(config, args).await,
        FlinkCommand::List { format } => list(&config.java, format),
    }
}

async fn install(config: &Config, args: InstallArgs) -> anyhow::Result<()> {
    let lines = args.lines()?;
    let java = Java::locate(&config.java).await?;
    for line in lines {
        let progress = TerminalProgress::default;
        let library = Library::install(&config.java, line, &java, &progress()).await?;
        let (release, directory) = (line.release(), library.dir().display());
        let mut text = format!("Flink {release} is installed in {directory}");
        for connector in connectors_of(line).filter(|known| args.connectors.contains(known)) {
            connector.install(&config.java, &progress()).await?;
            text += &format!("\nThe connector {connector} is installed");
        }
        let mut object = describe(&config.java, line)?;
        let jars = library.jars();
        object["class_path"] = jars.iter().map(|jar| jar.to_string_lossy()).collect();
        if args.python {
            let python = pyflink(config, line).await?;
            text += &format!("\nPyFlink {line} is installed for {}", python.display());
            object["python"] = python.to_string_lossy().into();
        }
        args.format.print(text, object)?;
    }
    Ok(())
}

fn list(config: &JavaConfig, format: OutputFormat) -> anyhow::Result<()> {
    let mut table = listing::table(&["VERSION", "RELEASE", "STATE", "SIZE", "DIRECTORY"]);
    let mut connectors = listing::table(&["CONNECTOR", "FLINK", "STATE", "SIZE"]);
    let mut objects = Vec::new();
    let size = |status: &Status| format!("{} MB", status.bytes.div_ceil(1_000_000));
    for line in Line::ALL {
        let status = Library::status(config, line)?;
        table.add_row([
            line.as_str(),
            line.release(),
            state(&status),
            &size(&status),
            &status.dir.to_string_lossy(),
        ]);
        for connector in connectors_of(line) {
            let status = connector.status(config)?;
            let (name, size) = (connector.name(), size(&status));
            connectors.add_row([name, line.as_str(), state(&status), &size]);
        }
        objects.push(describe(config, line)?);
    }
    let texts = [table, connectors].map(|table| listing::lines(table).join("\n"));
    format.print_each(texts.join("\n\n"), objects)
}

fn connectors_of(line: Line) -> impl Iterator<Item = Connector> {
    Connector::ALL
        .into_iter()
        .filter(move |_| line == Connector::LINE)
}

fn state(status: &Status) -> &'static str {
    match status.missing_bytes {
        0 => "INSTALLED",
        missing if missing == status.bytes => "NOT_INSTALLED",
        _ => "INCOMPLETE",
    }
}

fn describe(config: &JavaConfig, line: Line) -> anyhow::Result<Value> {
    let mut connectors = Vec::new();
    for connector in connectors_of(line) {
        let status = connector.status(config)?;
        connectors.push(json!({
            "name": connector.name(),
            "state": state(&status),
            "bytes": status.bytes,
            "directory": status.dir.to_string_lossy(),
        }));
    }
    let status = Library::status(config, line)?;
    Ok(json!({
        "version": line.as_str(),
        "release": line.release(),
        "state": state(&status),
        "bytes": status.bytes,
        "directory": status.dir.to_string_lossy(),
        "connectors": connectors,
    }))
}

/// A line for each step, and on a terminal a bar for the download.
#[derive(Default)]
pub struct TerminalProgress {
    bar: Mutex<Option<ProgressBar>>,
}

impl Progress for TerminalProgress {
    fn step(&self, description: &str, bytes: Option<u64>) {
        let mut bar = self.bar.lock();
        // Dropping the previous bar erases it.
        *bar = None;
        notice(&format!("{description}..."));
        *bar = bytes.filter(|_| Stream::Stderr.can_redraw()).map(|bytes| {
            let style =
                ProgressStyle::with_template("{bar:40} {decimal_bytes} ({decimal_bytes_per_sec})");
            let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
            ProgressBar::new(bytes)
                .with_style(style)
                .with_finish(ProgressFinish::AndClear)
        });
    }

    fn received(&self, bytes: u64) {
        if let Some(bar) = &*self.bar.lock() {
            bar.set_position(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connector_selects_its_flink_version() {
        let lines = |versions: &[Line], connectors: &[Connector]| {
            let args = InstallArgs {
                versions: versions.to_vec(),
                connectors: connectors.to_vec(),
                python: false,
                format: OutputFormat::Text,
            };
            args.lines().ok()
        };
        let iceberg = [Connector::Iceberg];
        assert_eq!(lines(&[], &[]), Some(Line::ALL.to_vec()));
        assert_eq!(lines(&[], &iceberg), Some(vec![Line::V1_20]));
        assert_eq!(lines(&Line::ALL, &iceberg), Some(Line::ALL.to_vec()));
        assert_eq!(lines(&[Line::V2_3], &iceberg), None);
    }
}
