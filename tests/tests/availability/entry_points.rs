//! What an orchestrator relies on: any job manager serves clients, readiness follows the leader, and certificates can be renewed.

use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use nix::sys::signal::Signal;
use weir_proto::transport::{connect, listen};
use weir_proto::v1;
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::metrics::get;
use weir_tests::ports::free_port;
use weir_tests::process::weir;
use weir_tests::said::said;
use weir_tests::tls::write_certificates;
use weir_tests::wire::Wire;

const WAIT: Duration = Duration::from_secs(45);
const JOB: &str = "
    SET 'parallelism.default' = '2';
    CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '100');
    CREATE TABLE discard (n BIGINT, total BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO discard SELECT n, COUNT(*) FROM numbers GROUP BY n;";

fn options(task_managers: usize) -> ClusterOptions {
    ClusterOptions {
        job_managers: 3,
        task_managers,
        slots: 1,
        ..ClusterOptions::default()
    }
}

/// One call to one address, without the redirects that the CLI follows.
fn get_job(address: &str, job: &str) -> Result<v1::GetJobResponse, tonic::Code> {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let mut client = JobServiceClient::new(connect(address, None).unwrap());
        let job_id = job.to_owned();
        let answer = client.get_job(v1::GetJobRequest { job_id }).await;
        answer.map(|it| it.into_inner()).map_err(|it| it.code())
    })
}

/// Gives the processes that start from now on a health endpoint, and returns its address.
fn next_health_address(cluster: &mut Cluster) -> String {
    let address = format!("127.0.0.1:{}", free_port());
    cluster.use_environment(vec![("WEIR_METRICS_ADDRESS".to_owned(), address.clone())]);
    address
}

#[track_caller]
fn wait_for_probe(address: &str, path: &str, code: &str) {
    let answers = || {
        TcpStream::connect(address).ok()?;
        get(address, path).0.contains(code).then_some(())
    };
    eventually(&format!("{address}{path} answers {code}"), WAIT, answers).unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn followers_forward_calls_to_the_current_leader() {
    let cluster = Cluster::start(options(2)).unwrap();
    let leader = cluster.leader().unwrap();
    let follower = &cluster.addresses[(leader + 1) % 3];
    let job = cluster.submit(JOB, &[]).unwrap();
    assert_eq!(get_job(follower, &job).unwrap().job.unwrap().job_id, job);
    let missing = get_job(follower, &"0".repeat(32));
    assert_eq!(missing.unwrap_err(), tonic::Code::NotFound);
    let rows = said(weir().args(["sql", "--jobmanager", follower, "-e", "SELECT 41 + 1;"]));
    assert!(rows.fine().contains("42"), "{rows:?}");

    // A call without a deadline ends although the leader never answers.
    cluster.signal_job_manager(leader, Signal::SIGSTOP);
    let answer = || get_job(follower, &job).ok();
    eventually("the new leader answers", WAIT, answer).unwrap();
    cluster.signal_job_manager(leader, Signal::SIGCONT);
}

#[test]
fn readiness_needs_a_leader_and_liveness_does_not() {
    let mut cluster = Cluster::start(options(1)).unwrap();
    cluster.kill_task_manager(0);
    for index in 0..3 {
        cluster.kill_job_manager(index);
        std::fs::remove_dir_all(cluster.dir.path().join(format!("jm{index}"))).unwrap();
    }
    let mut addresses = vec![next_health_address(&mut cluster)];
    cluster.start_task_manager(0).unwrap();
    for index in 0..3 {
        addresses.push(next_health_address(&mut cluster));
        cluster.start_job_manager(index).unwrap();
        if index == 0 {
            for address in &addresses {
                wait_for_probe(address, "/healthz", "200");
                assert!(get(address, "/readyz").0.contains("503"));
            }
        }
    }
    for address in &addresses {
        wait_for_probe(address, "/readyz", "200");
    }

    cluster.kill_job_manager(1);
    cluster.kill_job_manager(2);
    for address in &addresses[..2] {
        wait_for_probe(address, "/readyz", "503");
        wait_for_probe(address, "/healthz", "200");
    }
    cluster.start_job_manager(2).unwrap();
    for index in [0, 1, 3] {
        wait_for_probe(&addresses[index], "/readyz", "200");
    }
}

/// Its address leads nowhere at first, like a name that DNS still resolves to a previous pod.
#[test]
fn a_task_manager_is_neither_ready_nor_used_before_the_leader_reaches_it() {
    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        ..options(1)
    })
    .unwrap();
    let advertised = TcpListener::bind("127.0.0.1:0").unwrap();
    let [bind, health] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let variables = [
        ("WEIR_METRICS_ADDRESS", health.clone()),
        ("WEIR_TASKMANAGER__BIND", bind.clone()),
        (
            "WEIR_TASKMANAGER__ADVERTISE",
            advertised.local_addr().unwrap().to_string(),
        ),
    ];
    cluster.use_environment(
        variables
            .map(|(name, value)| (name.to_owned(), value))
            .into(),
    );
    cluster.add_task_manager().unwrap();
    let job = cluster.submit(JOB, &[]).unwrap();
    eventually("the job waits for a slot", WAIT, || {
        let status = cluster.status(&job).ok()?;
        status["error"]
            .as_str()?
            .contains("1 are free")
            .then_some(())
    })
    .unwrap();
    eventually("the probe names the cause", WAIT, || {
        get(&health, "/readyz")
            .1
            .contains("cannot connect")
            .then_some(())
    })
    .unwrap();

    let _wire = Wire::start_on(advertised, &bind, 0).unwrap();
    wait_for_probe(&health, "/readyz", "200");
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    assert_eq!(cluster.status(&job).unwrap()["restarts"], 0);
}

#[test]
fn running_processes_use_renewed_certificates() {
    let folder = tempfile::tempdir().unwrap();
    write_certificates(folder.path()).unwrap();
    let mut cluster = Cluster::start(ClusterOptions {
        tls: Some(folder.path().to_owned()),
        ..options(1)
    })
    .unwrap();
    // With a new CA, every connection fails that still uses an old certificate.
    write_certificates(folder.path()).unwrap();
    let leader = cluster.leader().unwrap();
    cluster.kill_job_manager(leader);
    cluster.start_job_manager(leader).unwrap();
    cluster.add_task_manager().unwrap();
    let job = cluster.submit(JOB, &[]).unwrap();
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();

    // Halfway through a renewal, the previous certificates stay in use.
    let complete = tempfile::tempdir().unwrap();
    for file in ["ca.pem", "cert.pem", "key.pem"] {
        std::fs::copy(folder.path().join(file), complete.path().join(file)).unwrap();
    }
    std::fs::write(folder.path().join("key.pem"), "").unwrap();
    let mut list = weir();
    list.args(["job", "list", "--jobmanager", &cluster.addresses[0]]);
    for (key, value) in weir_tests::tls::settings(complete.path()) {
        list.arg("--conf").arg(format!("{key}={value}"));
    }
    assert!(said(&mut list).fine().contains("FINISHED"));
    assert!(cluster.logs_contain("keeping the previous TLS certificates"));
}

#[tokio::test]
async fn the_ipv6_wildcard_accepts_both_address_families() {
    let listener = listen("[::]:0".parse().unwrap()).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    TcpStream::connect(("127.0.0.1", port)).unwrap();
    if std::net::TcpListener::bind("[::1]:0").is_ok() {
        TcpStream::connect(("::1", port)).unwrap();
    }
}
