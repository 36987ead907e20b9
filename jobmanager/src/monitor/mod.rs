//! The leader's periodic look at every job, which feeds job metrics, logs and the metric history.
//!
//! The series of a job are exported for as long as this task holds them, so they end with the job
//! and with the leadership.

pub mod applications;
pub mod diagnosis;
pub mod job_status;
mod log;
pub mod metrics;
pub mod samples;
mod series;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use weir_proto::v1;

use crate::leadership::Leadership;
use crate::raft::meta::view::has_ended;
use log::JobLog;
use series::{JobSeries, export_latest_failure};

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the leadership ends.
pub async fn run(leader: Arc<Leadership>) {
    let mut jobs: HashMap<String, (JobSeries, JobLog)> = HashMap::new();
    loop {
        let records: Vec<_> = leader.raft.view().read().jobs().cloned().collect();
        let now_ms = leader.clock.now_ms();
        export_latest_failure(&records, now_ms);
        let mut former = std::mem::take(&mut jobs);
        for record in records.iter().filter(|it| !has_ended(it.state())) {
            let known = former.remove(&record.job_id);
            let (mut series, mut log) =
                known.unwrap_or_else(|| (JobSeries::new(record), JobLog::default()));
            let status = leader.job(&record.job_id).map(|job| job.status());
            let (activity, diagnosis) = job_status::diagnose(&leader, record, status.as_ref());
            series.update(record, &diagnosis, now_ms);
            log.update(record, &diagnosis);
            samples::record(&leader, record, &activity, now_ms);
            jobs.insert(record.job_id.clone(), (series, log));
        }
        drop((former, records));
        samples::forget_removed(&leader);
        tokio::time::sleep(INTERVAL).await;
    }
}

/// `None` if the job takes no periodic checkpoints.
fn checkpoint_interval_ms(job: &v1::JobRecord) -> Option<u64> {
    let config = job.graph.as_ref()?.checkpoint.as_ref()?;
    (config.interval_ms > 0 && !config.directory.is_empty()).then_some(config.interval_ms)
}

/// What holds back a watermark, as a metric label or log field.
fn holder(hold: &v1::WatermarkHold) -> &str {
    match hold.cause() {
        v1::watermark_hold::Cause::UnreadSplits => "unread splits",
        v1::watermark_hold::Cause::Discovery => "split discovery",
        v1::watermark_hold::Cause::NoSplits => "missing input",
        _ => &hold.split,
    }
}
