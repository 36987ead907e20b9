//! A directory with tokens and a configuration, and clients that use them.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::{Code, Status};
use weir_proto::transport::{Credentials, TlsMaterial, Token};
use weir_proto::v1;
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::weir;
use weir_tests::said::{Said, said};

pub const WAIT: Duration = Duration::from_secs(90);

pub const VIEWER: &str = "viewer-token-0123456789";
pub const OPERATOR: &str = "operator-token-0123456789";
pub const ADMIN: &str = "admin-token-0123456789";
/// An admin that is limited to `shop-`.
pub const LIMITED: &str = "limited-token-0123456789";
pub const MEMBER: &str = "member-token-0123456789";

pub const LIST_JOBS: &str = "/weir.v1.JobService/ListJobs";
pub const CANCEL_JOB: &str = "/weir.v1.JobService/CancelJob";
pub const DESCRIBE_MEMBER: &str = "/weir.v1.RaftTransport/Describe";

/// Runs until it is cancelled, and exchanges rows between its subtasks.
pub const ENDLESS: &str = "CREATE TABLE t (a INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20', 'fields.a.min' = '1', 'fields.a.max' = '50');
    CREATE TABLE o (a INT, n BIGINT, PRIMARY KEY (a) NOT ENFORCED) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT a, COUNT(*) FROM t GROUP BY a;";

pub struct Site {
    dir: tempfile::TempDir,
}

impl Site {
    pub fn new() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        std::fs::write(self.path(name), content).unwrap();
        self.path(name)
    }

    /// An `auth` section with one token for each role.
    pub fn tokens(&self) -> Value {
        let hash = |token: &str| hex::encode(Sha256::digest(token));
        json!({
            "cluster_token_file": self.write("cluster.token", format!("{MEMBER}\n")),
            "tokens": [
                {"name": "dashboard", "role": "viewer", "file": self.write("viewer.token", VIEWER)},
                {"name": "ci", "role": "operator", "sha256": hash(OPERATOR)},
                {"name": "root", "role": "admin", "sha256": hash(ADMIN)},
                {"name": "shop", "role": "admin", "sha256": hash(LIMITED), "applications": ["shop-"]},
            ],
        })
    }

    /// Writes the configuration of the servers, and returns the environment that selects it.
    pub fn configure(&self, mut config: Value) -> Vec<(String, String)> {
        config["log"] = json!({"format": config["log"]["format"].as_str().unwrap_or("json")});
        let path = self.write("weir.yaml", config.to_string());
        vec![("WEIR_CONFIG".to_owned(), path.display().to_string())]
    }

    /// Starts a cluster whose task managers have one slot each.
    pub fn cluster(&self, config: Value, job_managers: usize, task_managers: usize) -> Cluster {
        let options = ClusterOptions {
            job_managers,
            task_managers,
            slots: 1,
            heartbeat_timeout_ms: Some(15_000),
            environment: self.configure(config),
            ..ClusterOptions::default()
        };
        let cluster = Cluster::start(options).unwrap();
        for address in &cluster.addresses {
            let listens = || std::net::TcpStream::connect(address).ok();
            eventually("the job manager listens", WAIT, listens).unwrap();
        }
        cluster
    }
}

pub fn credentials(token: Option<&str>, tls: Option<TlsMaterial>) -> Credentials {
    let token = token.map(|token| Token::fixed(token, "the test").unwrap());
    Credentials { tls, token }
}

pub fn bearer(token: &str) -> Credentials {
    credentials(Some(token), None)
}

pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().unwrap().block_on(future)
}

/// Calls any method with an empty message, on a new connection.
pub fn call(address: &str, credentials: &Credentials, path: &str) -> Status {
    call_with(address, credentials, path, &[], &[])
}

pub fn call_with(
    address: &str,
    credentials: &Credentials,
    path: &str,
    headers: &[(&str, &str)],
    message: &[u8],
) -> Status {
    let mut request = http::Request::post(path)
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    let request = request
        .body(Body::new(axum::body::Body::from(frame)))
        .unwrap();
    block_on(async {
        let mut channel = credentials.connect(address).unwrap();
        std::future::poll_fn(|context| channel.poll_ready(context))
            .await
            .unwrap();
        match tokio::time::timeout(WAIT, channel.call(request))
            .await
            .expect(path)
        {
            Ok(response) => {
                Status::from_header_map(response.headers()).unwrap_or_else(|| Status::ok(""))
            }
            Err(error) => Status::unavailable(format!("{error:?}")),
        }
    })
}

/// Whether access control let the call through to its handler.
pub fn is_admitted(status: &Status) -> bool {
    !matches!(status.code(), Code::Unauthenticated | Code::Unavailable)
        && !status.message().starts_with("permission denied")
}

/// Waits until the job manager at `address` reaches a leader, and returns its description of the cluster.
pub fn describe(address: &str, credentials: &Credentials) -> v1::GetClusterResponse {
    let attempt = || {
        block_on(async {
            let mut client = JobServiceClient::new(credentials.connect(address).unwrap());
            client.get_cluster(v1::GetClusterRequest {}).await.ok()
        })
    };
    eventually("a job manager leads", WAIT, attempt)
        .unwrap()
        .into_inner()
}

/// The address of a job manager that does not lead.
pub fn follower(cluster: &Cluster, credentials: &Credentials) -> String {
    let leader = describe(&cluster.addresses[0], credentials).leader;
    let follower = cluster.addresses.iter().find(|it| **it != leader).unwrap();
    describe(follower, credentials);
    follower.clone()
}

pub fn command(address: &str, arguments: &[&str]) -> Command {
    let mut command = weir();
    command.args(arguments).args(["--jobmanager", address]);
    command
}

/// Runs `weir ARGUMENTS` with the token in `WEIR_TOKEN`.
pub fn cli(address: &str, token: &str, arguments: &[&str]) -> Said {
    said(command(address, arguments).env("WEIR_TOKEN", token))
}

/// The audit lines of a log in JSON format.
pub fn audit_lines(log: &str) -> Vec<Value> {
    let lines = log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines
        .filter(|line| line["target"] == "weir::audit")
        .collect()
}

/// The audit lines of all running processes.
pub fn audit(cluster: &Cluster) -> Vec<Value> {
    let processes = cluster.job_managers.iter().chain(&cluster.task_managers);
    processes
        .flatten()
        .flat_map(|it| audit_lines(&it.log_text()))
        .collect()
}

/// `PRINCIPAL RESOURCE OUTCOME` of each line about `action`, sorted.
pub fn summary(lines: &[Value], action: &str) -> Vec<String> {
    let text = |line: &Value| {
        ["principal", "resource", "outcome"]
            .map(|key| line[key].as_str().unwrap())
            .join(" ")
    };
    let mut found: Vec<_> = lines
        .iter()
        .filter(|line| line["action"] == action)
        .map(text)
        .collect();
    found.sort();
    found
}
