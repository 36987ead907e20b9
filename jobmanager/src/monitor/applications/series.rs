//! The metrics of one application. A series is exported for as long as its handle is held here.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use metrics::{Counter, Gauge, counter, gauge};
use weir_application::reconcile::RecordExt;
use weir_common::metric_names as names;
use weir_proto::v1;
use weir_proto::v1::application_health::Condition;
use weir_proto::v1::application_operation::{Kind, Status};

use super::bare_name;

/// A metric's name, and its label besides `application` and the tags.
type Key = (&'static str, Option<(&'static str, String)>);

pub struct ApplicationSeries {
    application: String,
    /// Those that the gauges have as labels.
    tags: BTreeMap<String, String>,
    gauges: HashMap<Key, Gauge>,
    operations: HashMap<(Kind, Status), Counter>,
    /// The operations that are counted, or had ended before this leader began.
    ended: BTreeSet<u64>,
}

impl ApplicationSeries {
    /// `began_ms` is the wall-clock time at which the leadership began.
    pub fn new(record: &v1::ApplicationRecord, began_ms: i64) -> Self {
        let earlier = ended(record).filter(|it| it.ended_ms < began_ms);
        Self {
            application: record.name.clone(),
            tags: BTreeMap::new(),
            gauges: HashMap::new(),
            operations: HashMap::new(),
            ended: earlier.map(|it| it.id).collect(),
        }
    }

    /// `now_ms` is wall-clock time.
    pub fn update(
        &mut self,
        record: &v1::ApplicationRecord,
        summary: &v1::ApplicationSummary,
        max_lag: Duration,
        now_ms: i64,
    ) {
        let mut values = states(summary);
        values.extend(operation_failures(record));
        if record.state().job_active {
            let job = Some(("job", summary.job_id.clone()));
            values.push(((names::APPLICATION_INFO, job), 1.0));
        }
        let numbers = numbers(record, summary, max_lag, now_ms);
        values.extend(numbers.filter_map(|(name, value)| Some(((name, None), value?))));
        if self.tags != record.state().tags {
            self.tags.clone_from(&record.state().tags);
            self.gauges.clear();
        }
        let mut former = std::mem::take(&mut self.gauges);
        for (key, value) in values {
            let gauge = former.remove(&key).unwrap_or_else(|| self.register(&key));
            gauge.set(value);
            self.gauges.insert(key, gauge);
        }
        self.count_operations(record);
    }

    fn register(&self, (name, label): &Key) -> Gauge {
        let mut labels = vec![("application".to_owned(), self.application.clone())];
        labels.extend(label.clone().map(|(key, value)| (key.to_owned(), value)));
        // Prometheus rejects the whole page if two keys give the same label.
        let mut tags = BTreeMap::new();
        for (key, value) in &self.tags {
            let key = key.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
            let mut label = format!("tag_{key}");
            while tags.get(&label).is_some_and(|taken| taken != value) {
                label.push('_');
            }
            tags.insert(label, value.clone());
        }
        labels.extend(tags);
        gauge!(*name, &labels)
    }

    fn count_operations(&mut self, record: &v1::ApplicationRecord) {
        let counted = std::mem::take(&mut self.ended);
        for operation in ended(record) {
            self.ended.insert(operation.id);
            if counted.contains(&operation.id) {
                continue;
            }
            let (kind, status) = (operation.kind(), operation.status());
            let counter = self.operations.entry((kind, status)).or_insert_with(|| {
                counter!(
                    names::APPLICATION_OPERATIONS,
                    "application" => record.name.clone(),
                    "kind" => bare_name(kind.as_str_name(), "KIND_"),
                    "status" => bare_name(status.as_str_name(), "STATUS_")
                )
            });
            counter.increment(1);
        }
    }
}

fn ended(record: &v1::ApplicationRecord) -> impl Iterator<Item = &v1::ApplicationOperation> {
    let operations = record.operations.iter();
    operations.filter(|it| it.status() != Status::InProgress)
}

/// One series for each status and each condition, so that a change never leaves a stale 1.
fn states(summary: &v1::ApplicationSummary) -> Vec<(Key, f64)> {
    let series = |name, label, value: &str, is_current: bool| {
        let key = (name, Some((label, value.to_owned())));
        (key, f64::from(u8::from(is_current)))
    };
    let statuses = (1..).map_while(|number: i32| v1::ApplicationStatus::try_from(number).ok());
    let statuses = statuses.map(|it| {
        let name = bare_name(it.as_str_name(), "APPLICATION_STATUS_");
        series(
            names::APPLICATION_STATUS,
            "status",
            name,
            it == summary.status(),
        )
    });
    let current = summary
        .health
        .as_ref()
        .map(v1::ApplicationHealth::condition);
    let conditions = (1..).map_while(|number: i32| Condition::try_from(number).ok());
    let conditions = conditions.map(|it| {
        let name = bare_name(it.as_str_name(), "CONDITION_");
        series(
            names::APPLICATION_HEALTH,
            "condition",
            name,
            Some(it) == current,
        )
    });
    statuses.chain(conditions).collect()
}

fn numbers(
    record: &v1::ApplicationRecord,
    summary: &v1::ApplicationSummary,
    max_lag: Duration,
    now_ms: i64,
) -> impl Iterator<Item = (&'static str, Option<f64>)> + use<> {
    let age = |since_ms: i64| now_ms.saturating_sub(since_ms).max(0) as f64 / 1000.0;
    let ready = record.snapshots.iter();
    let ready = ready.filter(|it| it.status() == v1::application_snapshot::Status::Ready);
    let snapshot_age = ready.map(|it| it.created_ms).max().map(age);
    let in_progress = record
        .active_operation()
        .map_or(0.0, |it| age(it.started_ms));
    let lag = summary.lag_ms.map(|lag_ms| lag_ms as f64 / 1000.0);
    [
        (names::APPLICATION_VERSION, Some(summary.version as f64)),
        (
            names::APPLICATION_PARALLELISM,
            Some(f64::from(summary.parallelism)),
        ),
        (names::APPLICATION_LAG, lag),
        (
            names::APPLICATION_LAG_OBJECTIVE,
            Some(max_lag.as_secs_f64()),
        ),
        (names::APPLICATION_SNAPSHOT_AGE, snapshot_age),
        (names::APPLICATION_OPERATION_IN_PROGRESS, Some(in_progress)),
    ]
    .into_iter()
}

/// Derived from the record, so that an alert on a failure survives a leader change.
fn operation_failures(record: &v1::ApplicationRecord) -> HashMap<Key, f64> {
    let failed = ended(record).filter(|it| it.status() == Status::Failed);
    let series = failed.map(|operation| {
        let kind = bare_name(operation.kind().as_str_name(), "KIND_").to_owned();
        let key = (
            names::APPLICATION_OPERATION_FAILURE_TIME,
            Some(("kind", kind)),
        );
        (key, operation.ended_ms as f64 / 1000.0)
    });
    series.collect()
}
