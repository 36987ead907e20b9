//! Servers that the tests of one run share, through `tests/services/shared.sh`.

use std::path::PathBuf;
use std::process::Command;

use super::{Service, psql, script};
use crate::process::{print_problems_after_failure, weir_binary};

/// The directory of the run's shared servers.
const DIRECTORY: &str = "WEIR_SHARED_SERVICES";

/// A server that other tests use at the same time, so a test must not stop or configure it.
/// Outside `make test` it is the test's own.
pub struct Shared {
    port: u16,
    log: PathBuf,
    _own: Option<Service>,
}

impl Shared {
    fn connect(
        name: &str,
        environment: Vec<(&str, String)>,
        start_own: impl FnOnce() -> anyhow::Result<Service>,
    ) -> anyhow::Result<Self> {
        let Some(directory) = std::env::var_os(DIRECTORY) else {
            return Ok(start_own()?.into());
        };
        let mut command = Command::new(script("shared"));
        command.args(["port", name]).envs(environment);
        let output = command.output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        anyhow::ensure!(output.status.success(), "{name} has not started: {error}");
        Ok(Self {
            port: String::from_utf8(output.stdout)?.trim().parse()?,
            log: PathBuf::from(directory).join(format!("{name}.log")),
            _own: None,
        })
    }

    /// A job manager and a task manager.
    pub fn cluster() -> anyhow::Result<Self> {
        let environment = cluster_environment(None);
        Self::connect("cluster", environment, || Service::cluster(None))
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub fn log_text(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        print_problems_after_failure(&self.log);
    }
}

impl From<Service> for Shared {
    fn from(service: Service) -> Self {
        Self {
            port: service.port,
            log: service.log.clone(),
            _own: Some(service),
        }
    }
}

pub(super) fn cluster_environment(memory_bytes: Option<&str>) -> Vec<(&'static str, String)> {
    let memory_bytes = memory_bytes
        .map(str::to_owned)
        .or_else(|| std::env::var("WEIR_TEST_MEMORY_BYTES").ok());
    let mut environment = vec![("CLUSTER_BINARY", weir_binary().display().to_string())];
    environment.extend(memory_bytes.map(|bytes| ("CLUSTER_MEMORY_BYTES", bytes)));
    environment
}

/// A new database in a shared PostgreSQL server.
pub struct SharedPostgres {
    server: Shared,
    database: String,
}

impl SharedPostgres {
    pub fn connect() -> anyhow::Result<Self> {
        let server = Shared::connect("postgres", Vec::new(), || Service::postgres("test"))?;
        let database = format!("test_{}", rand::random::<u64>());
        psql(
            server.port,
            "postgres",
            &format!("CREATE DATABASE {database}"),
        )?;
        Ok(Self { server, database })
    }

    pub fn jdbc_url(&self) -> String {
        format!(
            "jdbc:postgresql://{}/{}",
            self.server.address(),
            self.database
        )
    }

    /// Runs statements and returns their output.
    pub fn psql(&self, statements: &str) -> anyhow::Result<String> {
        psql(self.server.port, &self.database, statements)
    }
}

/// A shared Kafka broker. Topic names and transactional ID prefixes must be unique across tests.
pub struct SharedKafka(Shared);

impl SharedKafka {
    pub fn connect() -> anyhow::Result<Self> {
        Shared::connect("kafka", Vec::new(), || Service::kafka("test")).map(Self)
    }

    pub fn address(&self) -> String {
        self.0.address()
    }
}
