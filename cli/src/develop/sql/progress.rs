//! The progress line of a running job, and the summary at its end, on the standard error.

use std::collections::{HashSet, VecDeque};
use std::time::{Duration, Instant};

use indicatif::HumanCount;
use weir_common::clock::Clock;
use weir_common::units::format_duration;
use weir_proto::v1;

use crate::output::terminal::notice;

/// Counters arrive with heartbeats, so a rate between two polls would often be zero.
const RATE_WINDOW: Duration = Duration::from_secs(3);

/// Of one job.
pub struct Progress {
    sources: HashSet<u32>,
    sinks: HashSet<u32>,
    started: Instant,
    /// Oldest first.
    samples: VecDeque<Sample>,
}

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    records_in: u64,
    records_out: u64,
}

impl Progress {
    pub fn new(graph: &v1::JobGraph) -> Self {
        let started = Instant::now();
        let (sources, sinks) = end_vertices(graph);
        Self {
            sources,
            sinks,
            started,
            samples: VecDeque::from([Sample {
                at: started,
                records_in: 0,
                records_out: 0,
            }]),
        }
    }

    /// The line for the job's newest figures. `None` if it is too early to compute rates.
    pub fn line(&mut self, answer: &v1::GetJobResponse) -> Option<String> {
        let (records_in, records_out, watermark) = self.totals(answer);
        let now = Instant::now();
        let oldest = *self.samples.front()?;
        let seconds = now.duration_since(oldest.at).as_secs_f64();
        if seconds < 0.2 {
            return None;
        }
        let rate = |new: u64, old: u64| (new.saturating_sub(old) as f64 / seconds) as u64;
        let lag = watermark.map_or("-".to_owned(), |ms| {
            let lag = Clock::System.now_ms().saturating_sub(ms);
            let sign = if lag < 0 { "-" } else { "" };
            format!("{sign}{}", format_duration(lag.unsigned_abs()))
        });
        let ids = answer.checkpoints.iter().map(|done| done.checkpoint_id);
        let checkpoint = ids.max().map_or("none".to_owned(), |id| id.to_string());
        let line = format!(
            "{}/s in, {}/s out, watermark lag {lag}, last checkpoint {checkpoint}",
            HumanCount(rate(records_in, oldest.records_in)),
            HumanCount(rate(records_out, oldest.records_out)),
        );
        self.samples.push_back(Sample {
            at: now,
            records_in,
            records_out,
        });
        self.samples.retain(|sample| now - sample.at < RATE_WINDOW);
        Some(line)
    }

    /// Records read, records that the sinks took, smallest watermark that is neither the first nor the last.
    fn totals(&self, answer: &v1::GetJobResponse) -> (u64, u64, Option<i64>) {
        let (mut read, mut written, mut watermark) = (0, 0, None);
        for status in answer.subtasks.iter().filter_map(|info| info.status) {
            let metrics = status.metrics.unwrap_or_default();
            let vertex = status.subtask.unwrap_or_default().vertex;
            if self.sources.contains(&vertex) {
                read += metrics.records_in;
            }
            if self.sinks.contains(&vertex) {
                written += metrics.records_out;
            }
            if metrics.watermark_ms > i64::MIN && metrics.watermark_ms < i64::MAX {
                watermark = Some(metrics.watermark_ms.min(watermark.unwrap_or(i64::MAX)));
            }
        }
        (read, written, watermark)
    }

    /// Prints the summary, unless the job has read nothing.
    pub fn summarize(&self, answer: &v1::GetJobResponse) {
        let (read, _, _) = self.totals(answer);
        let seconds = self.started.elapsed().as_secs_f64();
        if read > 0 {
            notice(&format!(
                "{} records read in {seconds:.1} s: {} records/s",
                HumanCount(read),
                HumanCount((read as f64 / seconds.max(0.001)) as u64)
            ));
        }
    }
}

/// Ids of the vertices that read or write tables.
fn end_vertices(graph: &v1::JobGraph) -> (HashSet<u32>, HashSet<u32>) {
    let (mut sources, mut sinks) = (HashSet::new(), HashSet::new());
    for vertex in &graph.vertices {
        for operator in &vertex.chain {
            match operator.kind {
                Some(v1::operator::Kind::Source(_)) => sources.insert(vertex.id),
                Some(v1::operator::Kind::Sink(_)) => sinks.insert(vertex.id),
                _ => false,
            };
        }
    }
    (sources, sinks)
}
