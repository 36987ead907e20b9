//! Dropped rows and NULL fields, for the status of jobs and applications.

use std::collections::BTreeSet;

use weir_common::clock::Clock;
use weir_common::units::format_duration;
use weir_proto::v1;
use weir_taskmanager::KeptMeters;

use crate::output::terminal::{notice, printable};

/// Prints the problems and the connectors' warnings of the jobs that have run in this process.
pub fn warn(meters: &KeptMeters) {
    for mut job in meters.jobs() {
        job.now_ms = Clock::System.now_ms();
        let warnings = job.activity.iter().flat_map(|activity| &activity.warnings);
        let warnings = warnings.map(|warning| format!("{}; {}", warning.cause, warning.next_step));
        for warning in BTreeSet::from_iter(warnings) {
            notice(&format!("warning: {}", printable(&warning)));
        }
        for problem in weir_jobmanager::take_row_problems(&mut job, None) {
            let example = problem.example.unwrap_or_default();
            for (label, text) in [
                ("warning", problem.cause),
                ("  example", example.record),
                ("  position", example.position),
                ("  next step", problem.next_step),
            ] {
                if !text.is_empty() {
                    notice(&format!("{label}: {}", printable(&text)));
                }
            }
        }
    }
}

/// Labels and values.
pub fn fields(job: &v1::GetJobResponse) -> Vec<(&'static str, String)> {
    let mut fields = Vec::new();
    for problem in &job.row_problems {
        let example = problem.example.clone().unwrap_or_default();
        let age = format_duration(problem.age_ms);
        fields.extend([
            ("row problem", format!("{} ({age} ago)", problem.cause)),
            ("  example", example.record),
            ("  position", example.position),
        ]);
    }
    fields.retain(|(_, value)| !value.is_empty());
    fields
}
