//! Prints the events of all hosts with the simulated time.

use std::fmt;

use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::prelude::*;

use crate::site::Host;

pub fn init() {
    let chosen = std::env::var("RUST_LOG")
        .ok()
        .and_then(|text| text.parse().ok());
    let targets = chosen.unwrap_or_else(|| Targets::new().with_target("weir", LevelFilter::INFO));
    let lines = tracing_subscriber::fmt::layer()
        .with_ansi(false)
        .with_target(false)
        .with_timer(TimeAndHost);
    tracing_subscriber::registry()
        .with(targets)
        .with(lines)
        .init();
}

struct TimeAndHost;

impl FormatTime for TimeAndHost {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let seconds = turmoil::sim_elapsed().unwrap_or_default().as_secs_f64();
        write!(
            writer,
            "{seconds:7.2} {:5}",
            Host::current().map(Host::name).unwrap_or_default()
        )
    }
}
