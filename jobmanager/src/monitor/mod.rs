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

use crate::application::Applications;
use crate::environment::Environment;
use crate::job::Jobs;
use crate::raft::Term;
use crate::raft::meta::view::has_ended;
use applications::{ApplicationLog, JobHealth};
use log::JobLog;
use metrics::Metrics;
use parking_lot::Mutex;
use series::{JobSeries, export_latest_failure};

const INTERVAL: Duration = Duration::from_secs(1);

/// What the leader of one term has observed of jobs and applications.
pub struct Monitor {
    env: Arc<Environment>,
    term: Arc<Term>,
    jobs: Arc<Jobs>,
    applications: Arc<Applications>,
    /// By the name of the application.
    health: Mutex<HashMap<String, JobHealth>>,
    /// By the application's directory, which tells it from a deleted one with the same name.
    logs: Mutex<HashMap<String, ApplicationLog>>,
    /// By the ID of a plain job, or by the directory of an application.
    metrics: Mutex<HashMap<String, Metrics>>,
}

impl Monitor {
    pub fn start(applications: Arc<Applications>) -> Arc<Self> {
        let monitor = Arc::new(Self {
            env: Arc::clone(&applications.env),
            term: Arc::clone(&applications.term),
            jobs: Arc::clone(&applications.jobs),
            applications,
            health: Mutex::default(),
            logs: Mutex::default(),
            metrics: Mutex::default(),
        });
        monitor.term.spawn(run(Arc::clone(&monitor)));
        monitor.term.spawn(applications::run(Arc::clone(&monitor)));
        monitor
    }

    /// Reads the metric history that has a key from [`samples`], if there is one.
    pub fn read_metrics<T>(&self, key: &str, read: impl FnOnce(&Metrics) -> T) -> Option<T> {
        samples::record_decisions(self);
        self.metrics.lock().get(key).map(read)
    }
}

/// Runs until the term ends.
async fn run(monitor: Arc<Monitor>) {
    let mut jobs: HashMap<String, (JobSeries, JobLog)> = HashMap::new();
    loop {
        let records: Vec<_> = monitor.term.view().jobs().cloned().collect();
        let now_ms = monitor.env.clock.now_ms();
        export_latest_failure(&records, now_ms);
        let mut former = std::mem::take(&mut jobs);
        for record in records.iter().filter(|it| !has_ended(it.state())) {
            let known = former.remove(&record.job_id);
            let (mut series, mut log) =
                known.unwrap_or_else(|| (JobSeries::new(record, now_ms), JobLog::default()));
            let status = monitor.jobs.get(&record.job_id).map(|job| job.status());
            let (activity, diagnosis) =
                job_status::diagnose(&monitor.jobs, record, status.as_ref());
            let checkpoints = job_status::checkpoints(&monitor.jobs, record);
            series.update(record, checkpoints.last(), &diagnosis, now_ms);
            log.update(record, &diagnosis);
            samples::record(&monitor, record, &activity, now_ms);
            jobs.insert(record.job_id.clone(), (series, log));
        }
        drop((former, records));
        samples::record_decisions(&monitor);
        samples::forget_removed(&monitor);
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
