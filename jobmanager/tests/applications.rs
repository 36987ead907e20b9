//! What the API refuses and hides. No task manager registers, so jobs only wait for slots.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tonic::{Code, Status};
use weir_common::config::Config;
use weir_jobmanager::{JobManager, JobManagerHandle};
use weir_proto::transport::{Channel, Credentials, Token};
use weir_proto::v1;
use weir_proto::v1::application_service_client::ApplicationServiceClient;
use weir_proto::v1::deploy_application_response::Change;
use weir_proto::v1::job_service_client::JobServiceClient;

use crate::testing::CONNECTORS;

const PATIENCE: Duration = Duration::from_secs(60);
const OPERATOR: &str = "operator-token-0123456789";
const VIEWER: &str = "viewer-token-0123456789";
const GENERATOR: &str = "'connector' = 'datagen'";
const NOWHERE: &str = "'connector' = 'blackhole'";

type Edit = fn(&mut v1::DeployApplicationRequest);

struct Server {
    handle: JobManagerHandle,
    directory: tempfile::TempDir,
}

impl Server {
    /// `configure` gets the temporary directory, and returns sections of the configuration.
    async fn start(configure: impl FnOnce(&Path) -> Value) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut config: Config = serde_json::from_value(configure(directory.path())).unwrap();
        config.jobmanager.data_dir = directory.path().join("jobmanager");
        config.jobmanager.bind = "127.0.0.1:0".parse().unwrap();
        let handle = JobManager::start(config, CONNECTORS).await.unwrap();
        assert!(handle.wait_for_leader(PATIENCE).await);
        Self { handle, directory }
    }

    async fn plain() -> Self {
        Self::start(|_| json!({})).await
    }

    fn channel(&self, token: &str) -> Channel {
        let token = Some(Token::fixed(token, "the test").unwrap());
        let address = self.handle.address().to_string();
        Credentials { tls: None, token }.connect(&address).unwrap()
    }

    fn applications(&self, token: &str) -> ApplicationServiceClient<Channel> {
        ApplicationServiceClient::new(self.channel(token))
    }

    fn jobs(&self) -> JobServiceClient<Channel> {
        JobServiceClient::new(self.channel(OPERATOR))
    }

    async fn deploy(
        &self,
        request: v1::DeployApplicationRequest,
    ) -> Result<v1::DeployApplicationResponse, Status> {
        let response = self
            .applications(OPERATOR)
            .deploy_application(request)
            .await;
        response.map(tonic::Response::into_inner)
    }

    /// Waits until the application has a job.
    async fn job_of(&self, name: &str) -> String {
        let wait = async {
            loop {
                let jobs = self
                    .jobs()
                    .list_jobs(v1::ListJobsRequest {})
                    .await
                    .unwrap()
                    .into_inner()
                    .jobs;
                if let Some(job) = jobs.into_iter().find(|job| job.application == name) {
                    return job.job_id;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(PATIENCE, wait).await.unwrap()
    }
}

fn script(source: &str, sink: &str) -> String {
    format!(
        "CREATE TEMPORARY TABLE origin (line STRING) WITH ({source});
         CREATE TEMPORARY TABLE replica (line STRING) WITH ({sink});
         INSERT INTO replica SELECT line FROM origin;"
    )
}

fn files(path: &Path) -> String {
    format!(
        "'connector' = 'filesystem', 'path' = '{}', 'format' = 'raw'",
        path.display()
    )
}

fn deployment(name: &str, script: &str) -> v1::DeployApplicationRequest {
    v1::DeployApplicationRequest {
        spec: Some(v1::ApplicationSpec {
            name: name.to_owned(),
            code: "job.sql".to_owned(),
            ..Default::default()
        }),
        code: script.into(),
        skip_connection_checks: true,
        ..Default::default()
    }
}

fn spec(request: &mut v1::DeployApplicationRequest) -> &mut v1::ApplicationSpec {
    request.spec.as_mut().unwrap()
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Status>, words: &str) -> Code {
    let status = result.unwrap_err();
    assert!(
        status.message().contains(words),
        "no '{words}' in {status:?}"
    );
    status.code()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_happens_once_per_request_id_and_a_refusal_has_its_status_code() {
    let server = Server::plain().await;
    let request = |request_id: &str, edit: Edit| {
        let mut request = v1::DeployApplicationRequest {
            request_id: request_id.to_owned(),
            owner: "controller".to_owned(),
            no_start: true,
            ..deployment("clicks", &script(GENERATOR, NOWHERE))
        };
        edit(&mut request);
        request
    };
    for _ in 0..2 {
        let created = server.deploy(request("first", |_| ())).await.unwrap();
        assert_eq!((created.change(), created.version), (Change::Create, 1));
        assert_eq!(created.operation.unwrap().id, 1);
    }
    let reused = request("first", |request| spec(request).parallelism = 2);
    assert_eq!(
        assert_refused(server.deploy(reused).await, "request ID 'first'"),
        Code::AlreadyExists
    );
    let refusals: [(Edit, Code, &str); 8] = [
        (
            |request| request.owner.push('2'),
            Code::AlreadyExists,
            "controller2",
        ),
        (
            |request| request.expected_version = 2,
            Code::Aborted,
            "expected_version",
        ),
        (
            |request| request.spec = None,
            Code::InvalidArgument,
            "spec: ",
        ),
        (
            |request| spec(request).name.push('/'),
            Code::InvalidArgument,
            "name: ",
        ),
        (
            |request| request.code.clear(),
            Code::InvalidArgument,
            "s3://",
        ),
        (
            |request| request.code = b"PK\x03\x04".to_vec(),
            Code::InvalidArgument,
            "jar or zip",
        ),
        (
            |request| request.code = vec![b' '; 5 << 20],
            Code::InvalidArgument,
            "too large",
        ),
        (
            |request| spec(request).set_isolation(v1::Isolation::Dedicated),
            Code::FailedPrecondition,
            "taskmanager.pool=clicks",
        ),
    ];
    for (edit, code, words) in refusals {
        assert_eq!(
            assert_refused(server.deploy(request("", edit)).await, words),
            code,
            "{words}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_job_of_an_application_refuses_job_commands_and_names_the_one_to_use() {
    let server = Server::plain().await;
    server
        .deploy(deployment("clicks", &script(GENERATOR, NOWHERE)))
        .await
        .unwrap();
    let (job, mut jobs) = (server.job_of("clicks").await, server.jobs());
    let cancel = v1::CancelJobRequest {
        job_id: job.clone(),
    };
    assert_refused(
        jobs.cancel_job(cancel).await,
        "belongs to application 'clicks'; use `weir app stop clicks --force`",
    );
    let stop = v1::StopJobRequest {
        job_id: job.clone(),
        ..Default::default()
    };
    assert_refused(jobs.stop_job(stop).await, "`weir app stop clicks`");
    let savepoint = v1::TriggerSavepointRequest {
        job_id: job.clone(),
        ..Default::default()
    };
    assert_refused(
        jobs.trigger_savepoint(savepoint).await,
        "`weir app snapshot clicks`",
    );
    let rescale = v1::RescaleJobRequest {
        job_id: job,
        parallelism: 2,
        ..Default::default()
    };
    assert_refused(jobs.rescale_job(rescale).await, "weir app deploy");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_names_other_jobs_with_its_destination() {
    let server = Server::plain().await;
    let script = script(GENERATOR, &files(&server.directory.path().join("out")));
    server.deploy(deployment("first", &script)).await.unwrap();
    server.job_of("first").await;
    let warnings = async |name: &str| {
        let request = v1::DeployApplicationRequest {
            dry_run: true,
            ..deployment(name, &script)
        };
        server.deploy(request).await.unwrap().warnings.join("\n")
    };
    assert_eq!(warnings("first").await, "");
    let warned = warnings("second").await;
    assert!(
        warned.contains("application 'first' also writes to path"),
        "{warned}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_beyond_the_quota_of_its_profile_is_refused() {
    let server = Server::start(|_| json!({"profiles": {"shop": {"max_slots": 2}}})).await;
    let request = |parallelism| {
        let mut request = deployment("orders", &script(GENERATOR, NOWHERE));
        spec(&mut request).profile = "shop".to_owned();
        spec(&mut request).parallelism = parallelism;
        request
    };
    assert_refused(server.deploy(request(3)).await, "profiles.shop.max_slots");
    server.deploy(request(2)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn several_job_managers_need_shared_storage() {
    let directory = tempfile::tempdir().unwrap();
    let peers = [(); 3].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let peers = peers.map(|socket| socket.local_addr().unwrap().to_string());
    let mut handles = Vec::new();
    for (id, address) in (1..).zip(&peers) {
        let mut config = Config::default();
        config.jobmanager.id = id;
        config.jobmanager.data_dir = directory.path().join(id.to_string());
        config.jobmanager.bind = address.parse().unwrap();
        config.jobmanager.peers = peers.to_vec();
        handles.push(JobManager::start(config, CONNECTORS).await.unwrap());
    }
    let mut client =
        ApplicationServiceClient::new(Credentials::default().connect(&peers[0]).unwrap());
    let answered = async {
        loop {
            match client
                .deploy_application(deployment("clicks", &script(GENERATOR, NOWHERE)))
                .await
            {
                Err(status) if status.code() == Code::Unavailable => {
                    tokio::time::sleep(Duration::from_millis(20)).await
                }
                answer => return answer,
            }
        }
    };
    assert_refused(
        tokio::time::timeout(PATIENCE, answered).await.unwrap(),
        "set 'applications.storage'",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_names_only_allowed_directories() {
    let server =
        Server::start(|directory| json!({"local_paths": {"allowed": [directory.join("in")]}}))
            .await;
    let path = |name: &str| server.directory.path().join(name);
    for name in ["in", "out"] {
        std::fs::create_dir(path(name)).unwrap();
    }
    let (inside, outside) = (files(&path("in")), files(&path("out")));
    let (good, bad) = (script(&inside, NOWHERE), path("out").display().to_string());
    let submission = |script: String| v1::SubmitJobRequest {
        program: Some(v1::submit_job_request::Program::SqlScript(script)),
        ..Default::default()
    };
    let descriptor = format!(
        "'protobuf', 'protobuf.message-class-name' = 'M', 'protobuf.proto-file' = '{bad}/m.proto'"
    );
    let state = format!("'connector' = 'savepoint', 'operator' = 'x', 'path' = '{bad}'");
    let scripts = [
        script(&outside, NOWHERE),
        script(&inside, &outside),
        script(&files(&path("in/../out")), NOWHERE),
        script(&inside.replace("'raw'", &descriptor), NOWHERE),
        script(&state, NOWHERE),
        format!("SET 'execution.checkpointing.dir' = 'file://{bad}'; {good}"),
        format!("SET 'execution.checkpointing.savepoint-dir' = '{bad}'; {good}"),
        format!("SET 'execution.state-recovery.path' = '{bad}'; {good}"),
    ];
    let mut jobs = server.jobs();
    let refusal = "local_paths.allowed";
    for script in scripts {
        assert_refused(jobs.submit_job(submission(script)).await, refusal);
    }
    let restoring = v1::SubmitJobRequest {
        from_savepoint: bad.clone(),
        ..submission(good.clone())
    };
    assert_refused(jobs.submit_job(restoring).await, refusal);
    assert_refused(
        server
            .deploy(deployment("bad", &script(&outside, NOWHERE)))
            .await,
        refusal,
    );
    assert_eq!(
        jobs.list_jobs(v1::ListJobsRequest {})
            .await
            .unwrap()
            .into_inner()
            .jobs,
        []
    );

    // The storage of applications needs no entry.
    server.deploy(deployment("good", &good)).await.unwrap();
    server.job_of("good").await;

    let endless = submission(script(GENERATOR, NOWHERE));
    let job_id = jobs
        .submit_job(endless)
        .await
        .unwrap()
        .into_inner()
        .job_ids
        .remove(0);
    let savepoint = v1::TriggerSavepointRequest {
        job_id: job_id.clone(),
        directory: bad.clone(),
        ..Default::default()
    };
    assert_refused(jobs.trigger_savepoint(savepoint).await, refusal);
    let stop = v1::StopJobRequest {
        job_id,
        savepoint_directory: bad,
        ..Default::default()
    };
    assert_refused(jobs.stop_job(stop).await, refusal);
    assert_eq!(std::fs::read_dir(path("out")).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_viewer_sees_no_password_in_the_code_or_the_properties() {
    let server = Server::start(|directory| {
        let write = |name: &str, token: &str| {
            std::fs::write(directory.join(name), token).unwrap();
            directory.join(name)
        };
        json!({"auth": {
            "cluster_token_file": write("member", "member-token-0123456789"),
            "tokens": [
                {"name": "ci", "role": "operator", "file": write("operator", OPERATOR)},
                {"name": "dashboard", "role": "viewer", "file": write("viewer", VIEWER)},
            ],
        }})
    })
    .await;
    let script = format!("-- 'password' = 'S3CRET'\n{}", script(GENERATOR, NOWHERE));
    let mut request = deployment("orders", &script);
    let values = [("password".to_owned(), "S3CRET".to_owned())].into();
    spec(&mut request).properties = [("db".to_owned(), v1::PropertyGroup { values })].into();
    server.deploy(request).await.unwrap();
    server.job_of("orders").await;
    for (token, shown) in [(OPERATOR, "S3CRET"), (VIEWER, "******")] {
        let (mut client, name) = (server.applications(token), || "orders".to_owned());
        let code = client
            .get_code(v1::GetCodeRequest {
                name: name(),
                version: 0,
            })
            .await;
        assert_eq!(
            code.unwrap().into_inner().sql,
            script.replace("S3CRET", shown)
        );
        let status = client
            .get_application(v1::GetApplicationRequest {
                name: name(),
                ..Default::default()
            })
            .await;
        let history = client
            .get_history(v1::GetHistoryRequest {
                name: name(),
                compare_with: 0,
            })
            .await;
        for text in [
            format!("{:?}", status.unwrap()),
            format!("{:?}", history.unwrap()),
        ] {
            assert!(
                text.contains(shown) && text.contains("S3CRET") == (token == OPERATOR),
                "{text}"
            );
        }
    }
}
