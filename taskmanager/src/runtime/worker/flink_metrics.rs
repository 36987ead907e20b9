//! Records the metrics of a Flink program, under the names that Flink's Prometheus reporter uses.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Once};
use std::time::Duration;

use metrics::{Gauge, Key, Label, Level, Metadata};
use parking_lot::Mutex;
use weir_dataflow::Result;
use weir_jvm::{Endpoint, Frame, Jvm};
use weir_proto::jvm::{CollectMetrics, MetricSample, MetricSamples};

const OBSERVER: &str = "weir.host.observe.WorkerObserver";
const INTERVAL: Duration = Duration::from_secs(2);
const JVM_POLL_INTERVAL: Duration = Duration::from_millis(20);
const NAME_CHARS: usize = 256;
const VALUE_CHARS: usize = 256;
const MAX_LABELS: usize = 24;

/// Flink's variables that Weir's own metrics have under another name.
const RENAMED: [(&str, &str); 3] = [
    ("task_name", "vertex"),
    ("subtask_index", "subtask"),
    ("operator_name", "operator"),
];
/// These identify the process or the job, or change with each attempt.
const OMITTED: [&str; 7] = [
    "host",
    "tm_id",
    "job_id",
    "job_name",
    "task_id",
    "task_attempt_id",
    "task_attempt_num",
];
/// A program's variable with one of these names gets the prefix `user_`.
const RESERVED: [&str; 8] = [
    "job",
    "vertex",
    "subtask",
    "operator",
    "task_manager",
    "application",
    "quantile",
    "instance",
];

/// Starts a thread that waits for the JVM and then records its metrics until the process ends.
pub fn start(job: String, limit: usize) -> std::io::Result<()> {
    let recorder = Arc::new(Recorder {
        job,
        limit,
        series: Mutex::default(),
        warning: Once::new(),
    });
    let observe = move || {
        let jvm = loop {
            match Jvm::current() {
                Some(jvm) => break jvm,
                None => std::thread::sleep(JVM_POLL_INTERVAL),
            }
        };
        if let Err(error) = jvm.run(OBSERVER, recorder) {
            tracing::warn!("the program's metrics are no longer exported: {error}");
        }
    };
    let thread = std::thread::Builder::new().name("flink-metrics".to_owned());
    thread.spawn(observe).map(drop)
}

struct Recorder {
    job: String,
    limit: usize,
    /// A series is exported for as long as its handle is held.
    series: Mutex<HashMap<Key, Gauge>>,
    warning: Once,
}

impl Endpoint for Recorder {
    fn next(&self) -> Option<Frame> {
        std::thread::sleep(INTERVAL);
        let limit = self.limit.min(i32::MAX as usize) as u32;
        Some(Frame::new(&CollectMetrics { limit }))
    }

    /// Everything is a gauge, as in Flink, whose counters can also decrease.
    fn call(&self, frame: Frame) -> Result<Frame> {
        let report: MetricSamples = frame.parse()?;
        if report.truncated {
            self.warning.call_once(|| {
                tracing::warn!(
                    "the program has more than {} metric series; the others are not exported \
                     (worker.max_metric_series)",
                    self.limit
                );
            });
        }
        let metadata = Metadata::new(module_path!(), Level::INFO, None);
        let record = |sample: MetricSample| {
            let key = key_of(&self.job, &sample);
            let gauge = metrics::with_recorder(|it| it.register_gauge(&key, &metadata));
            gauge.set(sample.value);
            (key, gauge)
        };
        let samples = report.samples.into_iter().take(self.limit);
        *self.series.lock() = samples.map(record).collect();
        Ok(Frame::default())
    }
}

fn key_of(job: &str, sample: &MetricSample) -> Key {
    let variables = sample.variables.iter().filter_map(|(name, value)| {
        let value: String = value.chars().take(VALUE_CHARS).collect();
        Some((label_name(name)?, value))
    });
    let mut labels: BTreeMap<_, _> = variables.take(MAX_LABELS).collect();
    labels.insert("job".to_owned(), job.to_owned());
    if let Some(quantile) = &sample.quantile {
        labels.insert("quantile".to_owned(), quantile.clone());
    }
    let labels = labels
        .into_iter()
        .map(|(name, value)| Label::new(name, value));
    let name = format!("flink_{}", identifier(&sample.name));
    Key::from_parts(name, labels.collect::<Vec<_>>())
}

fn label_name(variable: &str) -> Option<String> {
    let name = variable.trim_start_matches('<').trim_end_matches('>');
    if let Some((_, own)) = RENAMED.iter().find(|(flink, _)| *flink == name) {
        return Some((*own).to_owned());
    }
    if OMITTED.contains(&name) {
        return None;
    }
    let name = identifier(name);
    let is_usable =
        name.starts_with(|c: char| c.is_ascii_alphabetic()) && !RESERVED.contains(&name.as_str());
    Some(if is_usable {
        name
    } else {
        format!("user_{name}")
    })
}

fn identifier(text: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    text.chars().take(NAME_CHARS).map(safe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_labels_are_valid_in_prometheus() {
        let variables = [
            ("<host>", "localhost"),
            ("<subtask_index>", "1"),
            ("<job>", "theirs"),
            ("<2nd key>", "a \"b\""),
            ("<__name__>", "x"),
        ];
        let sample = MetricSample {
            name: "operator_kinesisanalytics_late-rows{é}\n".to_owned(),
            variables: variables.map(|(k, v)| (k.to_owned(), v.to_owned())).into(),
            quantile: None,
            value: 1.0,
        };
        let key = key_of("j", &sample);
        assert_eq!(key.name(), "flink_operator_kinesisanalytics_late_rows____");
        let labels: Vec<_> = key.labels().map(|it| (it.key(), it.value())).collect();
        let expected = [
            ("job", "j"),
            ("subtask", "1"),
            ("user_2nd_key", "a \"b\""),
            ("user___name__", "x"),
            ("user_job", "theirs"),
        ];
        assert_eq!(labels, expected);
    }
}
