//! Planning that nobody waits for is stopped.

use std::fmt::Write;
use std::time::Duration;

use weir_proto::transport::connect;
use weir_proto::v1;
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;

const TABLES: &str = "CREATE TABLE v0 (a INT) WITH ('connector' = 'datagen');
    CREATE TABLE sink (a INT) WITH ('connector' = 'blackhole');";

/// Views v1 to v`count`. `query` names the previous view as `@`.
fn views(count: usize, query: &str) -> String {
    let mut script = String::new();
    for number in 1..=count {
        let query = query.replace('@', &format!("v{}", number - 1));
        writeln!(script, "CREATE VIEW v{number} AS {query};").unwrap();
    }
    script
}

const DOUBLING: &str = "SELECT a FROM @ UNION ALL SELECT a FROM @";

#[test]
fn the_job_manager_stops_planning_when_the_client_disconnects() {
    let options = ClusterOptions {
        job_managers: 1,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    cluster.leader().unwrap();
    let explains = "EXPLAIN INSERT INTO sink SELECT a FROM v8;".repeat(5000);
    let script = format!("{TABLES}{}{explains}", views(8, DOUBLING));
    let request = v1::SubmitJobRequest {
        request_id: "abandoned".to_owned(),
        program: Some(v1::submit_job_request::Program::SqlScript(script)),
        ..Default::default()
    };
    // After an early disconnect the planner never starts, so each attempt waits longer.
    let mut delay = Duration::from_millis(100);
    eventually("planning is stopped", Duration::from_secs(60), || {
        // Dropping the runtime closes the connection.
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let mut client = JobServiceClient::new(connect(&cluster.addresses[0], None).unwrap());
            let call = client.submit_job(request.clone());
            tokio::time::timeout(delay, call).await.ok();
        });
        delay = (delay * 2).min(Duration::from_secs(20));
        cluster
            .logs_contain("its client disconnected")
            .then_some(())
    })
    .unwrap();
}
