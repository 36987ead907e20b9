//! Leader election through a Kubernetes Lease, which kube-rs does not provide.
//!
//! A replica takes the lease over when it has seen no change for the lease's duration on its own
//! monotonic clock, so clock skew does not matter. The holder gives up earlier than that.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::error::{describe, has_code};

const DURATION_SECONDS: u8 = 15;
const DURATION: Duration = Duration::from_secs(DURATION_SECONDS as u64);
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Election {
    leases: Api<Lease>,
    name: String,
    identity: String,
    /// The resource version that another holder wrote last, and when it was first seen.
    observed: Option<(Option<String>, Instant)>,
    /// When the last successful renewal began.
    renewed: Instant,
}

impl Election {
    pub fn new(client: Client, name: String, identity: String) -> Self {
        Self {
            leases: Api::default_namespaced(client),
            name,
            identity,
            observed: None,
            renewed: Instant::now(),
        }
    }

    /// Returns when this replica holds the lease.
    pub async fn acquire(&mut self) {
        while self.claim(Instant::now() + RENEW_DEADLINE).await != Some(true) {
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Renews the lease, and returns when it is lost.
    pub async fn hold(&mut self) {
        loop {
            sleep(RETRY_INTERVAL).await;
            let deadline = self.renewed + RENEW_DEADLINE;
            if Instant::now() >= deadline || self.claim(deadline).await == Some(false) {
                return;
            }
        }
    }

    /// Lets another replica take over without waiting for the lease to expire.
    pub async fn release(&self) {
        let release = async {
            let mut lease = self.leases.get(&self.name).await?;
            if holder(&lease) == Some(self.identity.as_str()) {
                lease.spec.get_or_insert_default().holder_identity = None;
                self.leases
                    .replace(&self.name, &PostParams::default(), &lease)
                    .await?;
            }
            Ok::<(), kube::Error>(())
        };
        if !matches!(timeout(RETRY_INTERVAL, release).await, Ok(Ok(()))) {
            tracing::warn!(lease = self.name, "failed to release the lease");
        }
    }

    /// Whether this replica holds the lease now. `None` if that is unknown.
    async fn claim(&mut self, deadline: Instant) -> Option<bool> {
        let started = Instant::now();
        let error = match timeout_at(deadline, self.write()).await {
            Ok(Ok(true)) => {
                self.renewed = started;
                return Some(true);
            }
            Ok(Ok(false)) => return Some(false),
            Ok(Err(error)) if has_code(&error, 409) => return None,
            Ok(Err(error)) => describe(&error),
            Err(_) => "the request timed out".to_owned(),
        };
        tracing::warn!(lease = self.name, error, "failed to update the lease");
        None
    }

    async fn write(&mut self) -> Result<bool, kube::Error> {
        let parameters = PostParams::default();
        let Some(mut lease) = self.leases.get_opt(&self.name).await? else {
            let lease = Lease {
                metadata: ObjectMeta {
                    name: Some(self.name.clone()),
                    ..ObjectMeta::default()
                },
                spec: Some(self.spec()),
            };
            return self.leases.create(&parameters, &lease).await.map(|_| true);
        };
        let is_taken = holder(&lease).is_some_and(|holder| holder != self.identity);
        if is_taken && !self.has_expired(&lease) {
            return Ok(false);
        }
        lease.spec = Some(self.spec());
        self.leases.replace(&self.name, &parameters, &lease).await?;
        Ok(true)
    }

    fn has_expired(&mut self, lease: &Lease) -> bool {
        let version = &lease.metadata.resource_version;
        match &self.observed {
            Some((seen, since)) if seen == version => since.elapsed() >= DURATION,
            _ => {
                self.observed = Some((version.clone(), Instant::now()));
                false
            }
        }
    }

    fn spec(&self) -> LeaseSpec {
        LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(i32::from(DURATION_SECONDS)),
            renew_time: Some(MicroTime(Timestamp::now())),
            ..LeaseSpec::default()
        }
    }
}

fn holder(lease: &Lease) -> Option<&str> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref();
    holder.filter(|holder| !holder.is_empty())
}
