//! Autoscaling under `weir serve`, with real Kafka and a mock of Kinesis. The job is bound by its sink
//! rather than by the CPU, so that its capacity depends little on what else the machine runs.

mod backlog;
mod function;
mod load;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value;
use weir_tests::aws::access;
use weir_tests::eventually::eventually;
use weir_tests::service::{Service, TIMEOUT};

use function::Function;
use load::{Input, Load};

const KEYS: u64 = 997;
/// With one request of 100 rows at a time, a subtask writes at most 500 rows per second.
const LATENCY: Duration = Duration::from_millis(200);
const BASE_RATE: f64 = 200.0;
const PEAK_RATE: f64 = 4.0 * BASE_RATE;

/// The number of task managers then equals the parallelism.
const TIGHT_CLUSTER: [(&str, &str); 2] =
    [("taskmanager.slots", "1"), ("provisioner.spare_slots", "0")];
const SHORT_WINDOWS: [(&str, &str); 5] = [
    ("autoscaler.window_ms", "3 s"),
    ("autoscaler.stabilization_ms", "1 s"),
    ("autoscaler.catch_up_ms", "20 s"),
    ("autoscaler.scale_down_delay_ms", "4 s"),
    ("provisioner.idle_timeout_ms", "1 s"),
];

/// An application named `counts` that numbers the records of each key and sends them to a function.
struct Pipeline {
    service: Service,
    function: Function,
    load: Load,
    _input: Arc<Input>,
    is_kinesis: bool,
}

impl Pipeline {
    fn start(input: Input, conf: &[(&str, &str)], fields: &str) -> Self {
        let source = input.options();
        let is_kinesis = source.contains("'kinesis'");
        let input = Arc::new(input);
        let function = Function::start(LATENCY).unwrap();
        let service = Service::with_conf(&[&TIGHT_CLUSTER, conf].concat()).unwrap();
        let script = format!(
            "CREATE TABLE events (id BIGINT, k AS MOD(id, {KEYS}), arrival AS PROCTIME())
             WITH ({source}, 'format' = 'json');
             CREATE TABLE calls (id BIGINT, n BIGINT)
             WITH ('connector' = 'lambda', 'function-name' = 'f', 'format' = 'json', {},
                   'sink.requests.max-inflight' = '1', 'sink.requests.max-buffered' = '200',
                   'sink.flush-buffer.timeout' = '100 ms');
             INSERT INTO calls SELECT id, COUNT(*) OVER (PARTITION BY k ORDER BY arrival) FROM events;",
            access(&function.endpoint)
        );
        service.deploy("counts", &script, fields).fine();
        let load = Load::start(Arc::clone(&input), BASE_RATE);
        let pipeline = Self {
            service,
            function,
            load,
            _input: input,
            is_kinesis,
        };
        pipeline.wait_until_steady("the base load is measured", |_| true);
        pipeline
    }

    fn wait_until_steady(&self, description: &str, accepts: impl Fn(u64) -> bool) -> Value {
        let is_steady = |status: &Value| {
            println!("{}", decision(status));
            // Records from Kinesis come in bursts, which can keep a sink busy without any lag.
            let keeps_up =
                self.is_kinesis && decision(status).contains("keeping up") && status["lag_ms"] == 0;
            (keeps_up || decision(status).contains("the parallelism fits the load"))
                && status["parallelism"].as_u64().is_some_and(&accepts)
        };
        self.service
            .wait_until("counts", description, is_steady)
            .unwrap()
    }

    #[track_caller]
    fn wait_for_task_managers(&self, accepts: impl Fn(u64) -> bool) {
        let fits = || accepts(self.service.children().len() as u64).then_some(());
        eventually("the number of task managers fits", TIMEOUT, fits).unwrap();
    }

    /// Whether the next `rows` rows are written without a rescale.
    fn is_stable_for(&self, rows: f64) -> bool {
        let (before, until) = (
            rescales(&self.service, "counts").len(),
            self.function.count() + rows as usize,
        );
        eventually("more output", TIMEOUT, || {
            (self.function.count() >= until).then_some(())
        })
        .unwrap();
        rescales(&self.service, "counts").len() == before
    }

    /// Each record has arrived once, and each key's records are numbered from 1 without a gap.
    fn check_output(self) {
        let written = self.load.finish();
        let is_complete = || (self.function.count() as u64 >= written).then_some(());
        eventually("all records have arrived", TIMEOUT, is_complete).unwrap();
        self.service.app(&["stop", "counts"]).fine();
        let (mut ids, mut numbers) = (Vec::new(), BTreeMap::<u64, Vec<u64>>::new());
        for row in self.function.rows() {
            let id = row["id"].as_u64().unwrap();
            ids.push(id);
            numbers
                .entry(id % KEYS)
                .or_default()
                .push(row["n"].as_u64().unwrap());
        }
        ids.sort_unstable();
        assert!(
            ids.iter().copied().eq(0..written),
            "{} rows for {written} records",
            ids.len()
        );
        for (key, mut numbers) in numbers {
            numbers.sort_unstable();
            assert!(
                numbers.iter().copied().eq(1..=numbers.len() as u64),
                "key {key}: {numbers:?}"
            );
        }
    }
}

fn decision(status: &Value) -> &str {
    status["autoscaling"].as_str().unwrap_or_default()
}

/// The reasons of the autoscaler's operations, oldest first.
fn rescales(service: &Service, name: &str) -> Vec<String> {
    let history = service.app_json(&["history", name]);
    let operations = history["operations"].as_array().unwrap().iter();
    operations
        .filter(|it| it["requested_by"] == "autoscaler")
        .inspect(|it| assert_ne!(it["status"], "FAILED", "{it}"))
        .map(|it| it["reason"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
#[ignore = "long: make test-full"]
fn task_managers_follow_a_load_that_rises_fourfold_and_falls_again() {
    follow_a_rising_and_falling_load(Input::kafka());
}

#[test]
#[ignore = "long: make test-full"]
fn task_managers_follow_the_same_load_on_kinesis() {
    follow_a_rising_and_falling_load(Input::kinesis());
}

fn follow_a_rising_and_falling_load(input: Input) {
    let fields = "autoscaling: {enabled: true, max: 4, max_lag: 6s}";
    let pipeline = Pipeline::start(input, &SHORT_WINDOWS, fields);
    let service = &pipeline.service;
    pipeline.wait_for_task_managers(|it| it == 1);

    pipeline.load.set_rate(PEAK_RATE);
    pipeline.wait_until_steady("the job has scaled up and caught up", |it| it > 1);
    // The slots that were only needed for the backlog may be released first.
    let is_stable = (0..3).any(|_| pipeline.is_stable_for(8.0 * PEAK_RATE));
    assert!(is_stable, "{:#?}", rescales(service, "counts"));
    let is_within_limit = |status: &Value| status["lag_ms"].as_u64().is_some_and(|lag| lag < 6000);
    service
        .wait_until("counts", "the lag is below max_lag", is_within_limit)
        .unwrap();
    let peak = pipeline.wait_until_steady("the job stays scaled up", |it| it > 1);
    let peak = peak["parallelism"].as_u64().unwrap();
    pipeline.wait_for_task_managers(|it| it == peak);

    pipeline.load.set_rate(BASE_RATE);
    let base = pipeline.wait_until_steady("the job has scaled down", |it| it < peak);
    pipeline.wait_for_task_managers(|it| it < peak);
    assert_eq!(
        (&base["version"], &base["job"]["restarts"]),
        (&1.into(), &0.into()),
        "{base}"
    );

    let steps = rescales(service, "counts");
    println!("{steps:#?}");
    assert!(steps[0].starts_with("scale up from 1 to"), "{steps:#?}");
    assert!(steps[0].contains("busiest 'Sink: calls'"), "{steps:#?}");
    let mut after_peak = steps.iter().skip_while(|it| it.starts_with("scale up"));
    assert!(
        after_peak.all(|it| it.starts_with("scale down")),
        "{steps:#?}"
    );
    let logs = service.app(&["logs", "counts"]);
    assert!(logs.fine().contains(&steps[0]), "{}", logs.out);
    pipeline.check_output();
}

#[test]
#[ignore = "long: make test-full"]
fn a_throttled_sink_and_a_full_cluster_are_named_instead_of_scaled_for() {
    let limit = [("provisioner.max_task_managers", "2")];
    let conf = [&TIGHT_CLUSTER[..], &SHORT_WINDOWS, &limit].concat();
    let service = Service::with_conf(&conf).unwrap();
    let function = Function::start(LATENCY).unwrap();
    let lambda = format!(
        "'connector' = 'lambda', 'function-name' = 'f', 'format' = 'json', {},
         'sink.requests.max-inflight' = '1', 'sink.requests.max-buffered' = '200'",
        access(&function.endpoint)
    );
    let throttled = "'connector' = 'blackhole', 'sink.rows-per-second' = '500'";
    let cases = [
        (
            "throttled",
            throttled,
            "'Sink: output' is throttled to 500 rows per second",
        ),
        ("cramped", &lambda, "the job can get only 1"),
    ];
    for (name, sink, _) in cases {
        let script = format!(
            "CREATE TABLE input (id INT) WITH ('connector' = 'datagen', 'rows-per-second' = '2000');
             CREATE TABLE output (id INT) WITH ({sink});
             INSERT INTO output SELECT id FROM input;"
        );
        service
            .deploy(name, &script, "autoscaling: {enabled: true, max_lag: 6s}")
            .fine();
    }
    for (name, _, cause) in cases {
        let is_named = |status: &Value| decision(status).contains(cause);
        let status = service.wait_until(name, cause, is_named).unwrap();
        assert!(decision(&status).starts_with("hold at 1: "), "{status}");
        assert_eq!(rescales(&service, name), [""; 0]);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn default_settings_scale_up_an_overloaded_job() {
    let pipeline = Pipeline::start(Input::kafka(), &[], "autoscaling: {enabled: true}");
    let service = &pipeline.service;
    let overloaded = Instant::now();
    pipeline.load.set_rate(PEAK_RATE);
    let has_begun = || rescales(service, "counts").pop();
    let step = eventually("a scale-up begins", TIMEOUT, has_begun).unwrap();
    println!("{:.1?} from the overload to: {step}", overloaded.elapsed());
    let is_scaled =
        |status: &Value| status["parallelism"].as_u64() > Some(1) && status["status"] == "RUNNING";
    service
        .wait_until("counts", "the scale-up has ended", is_scaled)
        .unwrap();
    println!(
        "{:.1?} until the job runs at the new parallelism",
        overloaded.elapsed()
    );
    let status = pipeline.wait_until_steady("the job has caught up", |it| it > 1);
    println!("{:.1?} until: {}", overloaded.elapsed(), decision(&status));
    pipeline.check_output();
}
