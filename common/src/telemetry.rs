//! Logs: text for people, or JSON lines, to standard error. Fields are named `job`, `vertex`, `subtask`, `attempt`, `checkpoint`.

use serde::{Deserialize, Serialize};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _};

use crate::job_logs;
use crate::secrets::RedactingWriter;

/// Shape of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// One line of text.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

/// Starts logging for this process. `filter` has tracing's directives ("info", "weir_taskmanager=debug"); a second call has no effect.
pub fn init(format: LogFormat, filter: &str) {
    let filter = EnvFilter::try_new(filter).unwrap_or_else(|_| EnvFilter::new("info"));
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let output = tracing_subscriber::fmt::layer()
        .with_ansi(is_terminal)
        .with_writer(|| RedactingWriter(std::io::stderr()));
    let output = match format {
        LogFormat::Text => output.boxed(),
        LogFormat::Json => {
            let json = output.json().flatten_event(true);
            json.with_span_list(false).boxed()
        }
    };
    let subscriber = tracing_subscriber::registry()
        .with(output.with_filter(filter))
        .with(job_logs::capture());
    drop(subscriber.try_init());
}
