//! Behind a backlog, little is in flight in front of a slow sink, so checkpoints and rescales get through.

use std::time::{Duration, Instant};

use serde_json::Value;
use weir_tests::aws::access;
use weir_tests::eventually::eventually;
use weir_tests::service::{Service, TIMEOUT};

use super::function::Function;
use super::load::Input;
use super::{LATENCY, TIGHT_CLUSTER, decision, rescales};

const CHAINED: &str = "id";
const SHUFFLED: &str = "COUNT(*) OVER (PARTITION BY k ORDER BY arrival)";

/// An application named `copy` whose subtasks each send one request of 100 rows at a time.
struct Backlog {
    service: Service,
    function: Function,
    _input: Input,
}

impl Backlog {
    fn start(input: Input, records: u64, latency: Duration, column: &str, fields: &str) -> Self {
        let function = Function::start(latency).unwrap();
        let service = Service::with_conf(&TIGHT_CLUSTER).unwrap();
        let script = format!(
            "CREATE TABLE events (id BIGINT, k AS MOD(id, 997), arrival AS PROCTIME())
             WITH ({}, 'format' = 'json');
             CREATE TABLE calls (id BIGINT, n BIGINT)
             WITH ('connector' = 'lambda', 'function-name' = 'f', 'format' = 'json', {},
                   'sink.requests.max-inflight' = '1');
             INSERT INTO calls SELECT id, {column} FROM events;",
            input.options(),
            access(&function.endpoint)
        );
        input.write(0..records, 500).unwrap();
        service.deploy("copy", &script, fields).fine();
        Self {
            service,
            function,
            _input: input,
        }
    }

    fn wait_for_rows(&self, rows: usize) {
        let is_written = || (self.function.count() >= rows).then_some(());
        eventually("rows are written", TIMEOUT, is_written).unwrap();
    }

    /// Returns the written IDs, sorted.
    fn stop(&self) -> Vec<u64> {
        self.service.app(&["stop", "copy"]).fine();
        let rows = self.function.rows();
        let mut ids: Vec<u64> = rows.iter().map(|row| row["id"].as_u64().unwrap()).collect();
        ids.sort_unstable();
        ids
    }
}

fn stop_and_resume(input: Input) {
    let job = Backlog::start(
        input,
        10_000,
        LATENCY,
        SHUFFLED,
        "autoscaling: {enabled: false}",
    );
    job.wait_for_rows(500);
    let before = job.function.count();
    let ahead = job.stop().len() - before;
    assert!(ahead < 6000, "{ahead} rows were ahead of the barrier");
    job.function.set_latency(Duration::ZERO);
    job.service.app(&["start", "copy"]).fine();
    job.wait_for_rows(10_000);
    assert!(job.stop().into_iter().eq(0..10_000));
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_stops_early_in_a_kafka_backlog_and_resumes_exactly() {
    stop_and_resume(Input::kafka());
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_stops_early_in_a_kinesis_backlog_and_resumes_exactly() {
    stop_and_resume(Input::kinesis());
}

fn scale_up(input: Input, column: &str) {
    let fields = "autoscaling: {enabled: true, max: 4}\nsnapshots: {schedule: '* * * * *'}";
    let job = Backlog::start(input, 300_000, Duration::from_secs(1), column, fields);
    let overloaded = Instant::now();
    let is_scaled = |status: &Value| {
        assert!(!decision(status).contains("reads no records"), "{status}");
        status["parallelism"].as_u64() > Some(1) && status["status"] == "RUNNING"
    };
    let status = job
        .service
        .wait_until("copy", "the scale-up has ended", is_scaled)
        .unwrap();
    assert_eq!(status["job"]["restarts"], 0, "{status}");
    println!(
        "{:.1?} for {:?}",
        overloaded.elapsed(),
        rescales(&job.service, "copy")
    );
    let requested = Instant::now();
    job.service.app(&["snapshot", "copy"]).fine();
    println!("{:.1?} for a snapshot", requested.elapsed());
    assert!(job.stop().windows(2).all(|pair| pair[0] < pair[1]));
}

#[test]
#[ignore = "long: make test-full"]
fn a_chained_job_scales_up_behind_a_kafka_backlog() {
    scale_up(Input::kafka(), CHAINED);
}

#[test]
#[ignore = "long: make test-full"]
fn a_chained_job_scales_up_behind_a_kinesis_backlog() {
    scale_up(Input::kinesis(), CHAINED);
}

#[test]
#[ignore = "long: make test-full"]
fn a_shuffled_job_scales_up_behind_a_kafka_backlog() {
    scale_up(Input::kafka(), SHUFFLED);
}

#[test]
#[ignore = "long: make test-full"]
fn a_shuffled_job_scales_up_behind_a_kinesis_backlog() {
    scale_up(Input::kinesis(), SHUFFLED);
}
