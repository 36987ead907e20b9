//! The steps of an operation on standard error: a spinner on a terminal, plain lines otherwise.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use weir_proto::v1;

use super::text::wrapped;
use crate::output::terminal::{Stream, notice};

const TICK: Duration = Duration::from_millis(100);
/// Without a terminal, the least time between two lines about one step.
const PLAIN_INTERVAL: Duration = Duration::from_secs(5);
/// The interval grows up to this, so that a backfill of hours does not flood a log.
const PLAIN_INTERVAL_MAX: Duration = Duration::from_secs(120);

/// Dropping it erases the spinner.
pub struct Progress {
    spinner: Option<ProgressBar>,
    printed_steps: usize,
    printed_detail: String,
    printed_at: Instant,
    started_at: Instant,
}

impl Progress {
    pub fn new() -> Self {
        let spinner = Stream::Stderr.can_redraw().then(|| {
            let style = ProgressStyle::with_template("{spinner} {elapsed} {wide_msg}");
            let style = style.unwrap_or_else(|_| ProgressStyle::default_spinner());
            let spinner = ProgressBar::new_spinner().with_style(style);
            spinner.enable_steady_tick(TICK);
            spinner
        });
        Self {
            spinner,
            printed_steps: 0,
            printed_detail: String::new(),
            printed_at: Instant::now(),
            started_at: Instant::now(),
        }
    }

    /// Announces a step that precedes an operation, and shows its duration on a terminal.
    pub fn of_step(description: &str) -> Self {
        let mut progress = Self::new();
        progress.print(description);
        progress
    }

    /// `detail` says what the current step waits for.
    pub fn update(&mut self, operation: &v1::ApplicationOperation, detail: &str) {
        for step in operation.steps.iter().skip(self.printed_steps) {
            self.print(&format!("  {}", step.description));
        }
        self.printed_steps = operation.steps.len();
        self.show(detail);
    }

    /// Without a terminal, it is printed only now and then.
    pub fn show(&mut self, detail: &str) {
        let interval = (self.started_at.elapsed() / 10).clamp(PLAIN_INTERVAL, PLAIN_INTERVAL_MAX);
        let is_due = self.printed_at.elapsed() >= interval;
        if let Some(spinner) = &self.spinner {
            spinner.set_message(detail.replace(char::is_control, " "));
        } else if is_due && !detail.is_empty() && detail != self.printed_detail {
            self.print(&format!("    {detail}"));
            detail.clone_into(&mut self.printed_detail);
        }
    }

    fn print(&mut self, line: &str) {
        let print = || notice(&wrapped(line));
        match &self.spinner {
            Some(spinner) => spinner.suspend(print),
            None => print(),
        }
        self.printed_at = Instant::now();
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(spinner) = &self.spinner {
            spinner.finish_and_clear();
        }
    }
}
