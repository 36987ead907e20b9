//! The series of this process, and when they end.
//!
//! The Prometheus exporter's own recorder can only expire series that have not changed, which would
//! also remove those of idle jobs. Here a series of a job lives for as long as somebody holds a handle
//! to it, so it ends with the subtask, reader or leadership that it describes.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::atomics::AtomicU64;
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use parking_lot::Mutex;
use weir_common::metric_names::{JOB_INFO, JOBS};

use super::summary::Summary;

/// How long a series outlives its last use, so that a quick restart continues its counters.
const LINGER: Duration = Duration::from_secs(10);
/// Labels whose values come and go.
const TRANSIENT_LABELS: [&str; 4] = ["application", "job", "job_name", "task_manager"];

/// The storage that the handles of a series share.
#[derive(Clone)]
pub enum Value {
    Counter(Arc<AtomicU64>),
    /// The bits of an `f64`.
    Gauge(Arc<AtomicU64>),
    Summary(Arc<Summary>),
}

impl Value {
    fn is_held(&self) -> bool {
        match self {
            Self::Counter(value) | Self::Gauge(value) => Arc::strong_count(value) > 1,
            Self::Summary(value) => Arc::strong_count(value) > 1,
        }
    }
}

struct Series {
    value: Value,
    unused_since: Option<Instant>,
}

/// A recorder that removes the series of ended jobs.
#[derive(Default)]
pub struct Registry {
    series: Mutex<HashMap<Key, Series>>,
}

impl Registry {
    /// All series, in no particular order.
    pub fn snapshot(&self) -> Vec<(Key, Value)> {
        let copy = |(key, series): (&Key, &Series)| (key.clone(), series.value.clone());
        self.series.lock().iter().map(copy).collect()
    }

    /// Removes the transient series that have been unused for [`LINGER`].
    pub fn expire(&self, now: Instant) {
        let mut all = self.series.lock();
        let held_infos = all
            .iter()
            .filter(|(key, it)| key.name() == JOB_INFO && it.value.is_held());
        let active_jobs: HashSet<String> = held_infos
            .filter_map(|(key, _)| job_of(key).map(str::to_owned))
            .collect();
        all.retain(|key, series| {
            // The leader records the series of a whole job without keeping handles.
            let is_of_active_job =
                key.labels().len() == 1 && job_of(key).is_some_and(|job| active_jobs.contains(job));
            if !is_transient(key) || series.value.is_held() || is_of_active_job {
                series.unused_since = None;
                return true;
            }
            now.saturating_duration_since(*series.unused_since.get_or_insert(now)) < LINGER
        });
    }

    fn register(&self, key: &Key, new: impl FnOnce() -> Value) -> Value {
        let mut all = self.series.lock();
        let series = all.entry(key.clone()).or_insert_with(|| Series {
            value: new(),
            unused_since: None,
        });
        series.unused_since = None;
        series.value.clone()
    }
}

fn job_of(key: &Key) -> Option<&str> {
    let label = key.labels().find(|label| label.key() == "job")?;
    Some(label.value())
}

/// The job counts are only true for as long as the leader keeps setting them.
fn is_transient(key: &Key) -> bool {
    let mut labels = key.labels();
    key.name() == JOBS || labels.any(|label| TRANSIENT_LABELS.contains(&label.key()))
}

/// HELP texts come from `metric_names`, so descriptions are ignored.
impl Recorder for Registry {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        match self.register(key, || Value::Counter(Arc::default())) {
            Value::Counter(value) => Counter::from_arc(value),
            _ => Counter::noop(),
        }
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        match self.register(key, || Value::Gauge(Arc::default())) {
            Value::Gauge(value) => Gauge::from_arc(value),
            _ => Gauge::noop(),
        }
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        match self.register(key, || Value::Summary(Arc::default())) {
            Value::Summary(value) => Histogram::from_arc(value),
            _ => Histogram::noop(),
        }
    }
}

#[cfg(test)]
mod tests {
    use metrics::{counter, gauge, histogram, with_local_recorder};

    use super::*;

    #[test]
    fn a_series_lives_while_it_is_held_or_its_job_is_active() {
        let registry = Registry::default();
        let (info, subtask) = with_local_recorder(&registry, || {
            counter!("of_process").increment(1);
            histogram!("of_job", "job" => "a").record(1.0);
            gauge!("of_moved_subtask", "job" => "a", "subtask" => "1").set(1.0);
            let subtask = counter!("of_idle_subtask", "job" => "a", "subtask" => "0");
            (gauge!(JOB_INFO, "job" => "a", "job_name" => "n"), subtask)
        });
        let mut now = Instant::now();
        let mut after = |time: Duration| {
            registry.expire(now);
            now += time;
            registry.expire(now);
            let all = registry.snapshot();
            let mut names: Vec<_> = all.iter().map(|(key, _)| key.name().to_owned()).collect();
            names.sort();
            names
        };
        assert_eq!(after(LINGER / 2).len(), 5);
        assert_eq!(
            after(LINGER),
            ["of_idle_subtask", "of_job", "of_process", JOB_INFO]
        );
        drop((info, subtask));
        assert_eq!(after(LINGER), ["of_process"]);
    }
}
