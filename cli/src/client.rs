//! Calls to the job managers: finds the leader and follows it.

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::{Duration, Instant};

use anyhow::Context;
use tonic::transport::Channel;
use tonic::{Code, Status};
use weir_common::backoff::Backoff;
use weir_common::config::{Config, TaskManagerConfig, TlsConfig};
use weir_common::limits;
use weir_proto::transport::{TlsMaterial, connect, tls_hint};
use weir_proto::v1::job_service_client::JobServiceClient;

use crate::terminal::notice;

/// How long a call looks for a leader before it gives up.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);

/// Retries are silent for this long, which covers a redirect and most leader elections.
const FIRST_REPORT: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// A connection that hangs is cut before this: a call that was open for longer was with a leader.
const HANGS_FOR: Duration = Duration::from_secs(15);

/// A client of `JobService` that may be called while leaders change.
pub struct JobClient {
    addresses: Vec<String>,
    current: usize,
    tls: Option<TlsMaterial>,
}

/// Certificates of this process, if TLS is configured.
pub fn tls_material(tls: Option<&TlsConfig>) -> anyhow::Result<Option<TlsMaterial>> {
    let read = |tls: &TlsConfig| {
        TlsMaterial::read(&tls.ca, &tls.certificate, &tls.key, tls.server_name.clone())
    };
    Ok(tls.map(read).transpose()?)
}

impl JobClient {
    /// Does not connect yet. Without `addresses`, uses the job managers of the configuration.
    pub fn new(config: &Config, addresses: &[String]) -> anyhow::Result<Self> {
        Ok(Self {
            addresses: match addresses {
                [] => configured_addresses(config),
                given => given.to_vec(),
            },
            current: 0,
            tls: tls_material(config.tls.as_ref())?,
        })
    }

    /// Calls until a leader answers. `timeout` bounds one call; `call` may run several times, so it must be idempotent.
    pub async fn call<T, F>(&mut self, timeout: Duration, call: F) -> anyhow::Result<T>
    where
        F: AsyncFn(JobServiceClient<Channel>) -> Result<T, Status>,
    {
        let mut deadline = Instant::now() + LEADER_TIMEOUT;
        let mut next_report = Instant::now() + FIRST_REPORT;
        let mut failures = 0;
        loop {
            let called = Instant::now();
            let status = match self.call_once(timeout, &call).await? {
                Ok(answer) => return Ok(answer),
                Err(status) => status,
            };
            // The last two are how a connection that TLS refuses shows.
            let unreachable = matches!(
                status.code(),
                Code::Unavailable | Code::Cancelled | Code::Unknown
            );
            if status.code() == Code::Unimplemented {
                // Its own words are none, or HTTP's.
                anyhow::bail!(
                    "{} does not implement this call: it is not a job manager (see jobmanager.bind, port 6123 by default), or it runs another version of Weir",
                    self.addresses[self.current]
                );
            }
            if !unreachable {
                anyhow::bail!("{}", self.explain(&status));
            }
            if (HANGS_FOR..timeout).contains(&called.elapsed()) {
                // It went in the middle of a savepoint, say: the next one gets as much time to come forward as the first.
                deadline = Instant::now() + LEADER_TIMEOUT;
            }
            if Instant::now() >= deadline {
                anyhow::bail!(
                    "cannot reach a leading job manager at {}: {}",
                    self.addresses.join(", "),
                    self.explain(&status)
                );
            }
            // A redirect is progress, and says nothing that the user could act on.
            if Instant::now() >= next_report && leader_of(&status).is_none() {
                notice(&format!(
                    "warning: job manager {} is unavailable, retrying for {:.0} s: {}",
                    self.addresses[self.current],
                    deadline
                        .saturating_duration_since(Instant::now())
                        .as_secs_f64(),
                    self.explain(&status)
                ));
                next_report = Instant::now() + REPORT_INTERVAL;
            }
            self.follow(&status);
            failures += 1;
            tokio::time::sleep(Backoff::CALLS.delay_jittered(failures)).await;
        }
    }

    fn explain(&self, status: &Status) -> String {
        let reason = reason(status);
        // A status without a source is an answer of the job manager, so the connection works.
        match Error::source(status).and_then(|_| tls_hint(&reason, self.tls.is_some())) {
            Some(hint) => format!("{reason}; {hint}"),
            None => reason,
        }
    }

    async fn call_once<T, F>(
        &self,
        timeout: Duration,
        call: &F,
    ) -> anyhow::Result<Result<T, Status>>
    where
        F: AsyncFn(JobServiceClient<Channel>) -> Result<T, Status>,
    {
        let address = self.addresses.get(self.current).context("no job manager")?;
        let channel = connect(address, self.tls.as_ref())?;
        let client = JobServiceClient::new(channel)
            .max_decoding_message_size(limits::CONTROL_MESSAGE_BYTES)
            .max_encoding_message_size(limits::CONTROL_MESSAGE_BYTES);
        Ok(match tokio::time::timeout(timeout, call(client)).await {
            Ok(answer) => answer,
            // A paused or cut-off job manager: another one may lead by now.
            Err(_) => Err(Status::unavailable(format!(
                "the request to {address} timed out after {timeout:?}"
            ))),
        })
    }

    /// To the leader if the answer names one, else to the next address.
    fn follow(&mut self, status: &Status) {
        self.current = match leader_of(status) {
            Some(leader) => match self.addresses.iter().position(|address| address == leader) {
                Some(index) => index,
                None => {
                    self.addresses.push(leader.to_owned());
                    self.addresses.len() - 1
                }
            },
            None => (self.current + 1) % self.addresses.len(),
        };
    }
}

fn leader_of(status: &Status) -> Option<&str> {
    status.metadata().get("weir-leader")?.to_str().ok()
}

/// The job managers that a configuration names, whichever role it was written for. Never empty.
fn configured_addresses(config: &Config) -> Vec<String> {
    let (own, listed) = (&config.jobmanager, &config.taskmanager.jobmanagers);
    if !listed.is_empty() && *listed != TaskManagerConfig::default().jobmanagers {
        return listed.clone();
    }
    if !own.peers.is_empty() {
        return own.peers.clone();
    }
    let mut bind = own.bind;
    match bind.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => bind.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => bind.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    vec![own.advertise.clone().unwrap_or_else(|| bind.to_string())]
}

/// With the causes that a refused connection has.
pub fn reason(status: &Status) -> String {
    with_causes(status.message().to_owned(), Error::source(status))
}

/// An error's text with its causes. Some errors name theirs, others leave that to who shows them: nothing is said twice.
pub fn with_causes(mut text: String, mut cause: Option<&(dyn Error + 'static)>) -> String {
    while let Some(error) = cause {
        let part = error.to_string();
        if !text.contains(&part) {
            text = format!("{text}: {part}");
        }
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_of_any_role_names_the_job_managers() {
        let mut config = Config::default();
        assert_eq!(configured_addresses(&config), ["127.0.0.1:6123"]);
        config.jobmanager.bind = "0.0.0.0:7000".parse().unwrap();
        assert_eq!(configured_addresses(&config), ["127.0.0.1:7000"]);
        config.jobmanager.advertise = Some("a:1".to_owned());
        assert_eq!(configured_addresses(&config), ["a:1"]);
        config.jobmanager.peers = vec!["b:1".to_owned(), "c:1".to_owned()];
        assert_eq!(configured_addresses(&config), ["b:1", "c:1"]);
        config.taskmanager.jobmanagers = vec!["d:1".to_owned()];
        assert_eq!(configured_addresses(&config), ["d:1"]);
    }

    #[test]
    fn a_cause_that_an_error_names_itself_is_not_said_twice() {
        for outer in ["cannot listen", "cannot listen: address in use"] {
            let cause = std::io::Error::other("address in use");
            let error = anyhow::Error::new(cause).context(outer);
            let shown = with_causes(error.to_string(), error.chain().nth(1));
            assert_eq!(shown, "cannot listen: address in use");
        }
    }
}
