//! Runs the policy for each application, publishes its decisions and requests the rescales.

use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use weir_application::reconcile::{Command, RecordExt, Request};
use weir_application::spec::SpecExt;
use weir_autoscaler::{Autoscaler, Decision, Observation, Obstacle};
use weir_proto::v1;

use super::Report;
use super::observe::{self, Readings};
use crate::application;
use crate::application::Applications;
use crate::cluster::provisioning;

/// The `requested_by` of the autoscaler's operations.
const PRINCIPAL: &str = "autoscaler";
const MAX_INTERVAL_MS: u64 = 1000;
const STEPS_PER_WINDOW: u64 = 5;
/// After this many missed heartbeats, a task manager's metrics count as missing.
const MISSED_HEARTBEATS: u64 = 6;
/// The same kind of obstacle is logged at most this often.
const OBSTACLE_LOG_INTERVAL_MS: u64 = 600_000;

/// The history of one job. An update starts a new job, whose capacity may be different.
struct Tracked {
    autoscaler: Autoscaler,
    /// When each kind of obstacle was last logged.
    logged_ms: HashMap<Discriminant<Obstacle>, u64>,
}

impl Tracked {
    /// Returns whether the decision is worth recording.
    fn log(&mut self, application: &str, decision: &Decision, now_ms: u64) -> bool {
        if decision.rescale().is_some() {
            tracing::info!(application = %application, "autoscaler: {decision}");
        } else if let Some(kind) = decision.obstacle().map(discriminant)
            && (self.logged_ms.get(&kind)).is_none_or(|ms| now_ms - ms >= OBSTACLE_LOG_INTERVAL_MS)
        {
            self.logged_ms.insert(kind, now_ms);
            tracing::warn!(application = %application, "autoscaler: {decision}");
        } else {
            return false;
        }
        true
    }
}

/// Runs until the leadership ends.
pub async fn run(applications: Arc<Applications>) {
    let interval_ms =
        (applications.env.config.autoscaler.window_ms / STEPS_PER_WINDOW).min(MAX_INTERVAL_MS);
    let mut jobs = HashMap::new();
    loop {
        let rescales = step(&applications, &mut jobs);
        let requests = rescales
            .iter()
            .map(|(name, decision)| request(&applications, name, decision));
        futures::future::join_all(requests).await;
        tokio::time::sleep(Duration::from_millis(interval_ms)).await;
    }
}

/// Returns the applications to rescale. `jobs` is keyed by job ID.
fn step(
    applications: &Applications,
    jobs: &mut HashMap<String, Tracked>,
) -> Vec<(String, Decision)> {
    let config = &applications.env.config;
    let silence_ms = (config.jobmanager.heartbeat_interval_ms).saturating_mul(MISSED_HEARTBEATS);
    let heard_since_ms = (applications.cluster.lease_ms()).saturating_sub_unsigned(silence_ms);
    let mut readings = observe::readings(&applications.cluster.members(), heard_since_ms);
    let mut former = std::mem::take(jobs);
    let (mut reports, mut rescales) = (HashMap::new(), Vec::new());
    for (application, job) in active_jobs(applications) {
        let readings = readings
            .remove(&(job.job_id.clone(), job.attempt))
            .unwrap_or_default();
        let Some(observation) = observation(applications, &application, &job, &readings) else {
            continue;
        };
        let known = former.remove(&job.job_id);
        let mut tracked = known.unwrap_or_else(|| Tracked {
            autoscaler: Autoscaler::new(config.autoscaler.clone()),
            logged_ms: HashMap::new(),
        });
        let decision = tracked.autoscaler.step(&observation);
        if tracked.log(&application.name, &decision, observation.now_ms) {
            let made = v1::ScalingDecision {
                time_ms: applications.env.clock.now_ms(),
                from_parallelism: decision.from,
                to_parallelism: decision.to,
                description: decision.to_string(),
            };
            let mut decisions = applications.autoscaling.decisions.lock();
            decisions.push((Arc::clone(&application), made));
        }
        jobs.insert(job.job_id.clone(), tracked);
        reports.insert(application.name.clone(), report(&observation, &decision));
        if decision.rescale().is_some() {
            rescales.push((application.name.clone(), decision));
        }
    }
    *applications.autoscaling.reports.lock() = reports;
    rescales
}

fn active_jobs(
    applications: &Applications,
) -> Vec<(Arc<v1::ApplicationRecord>, Arc<v1::JobRecord>)> {
    let view = applications.term.view();
    let active = view.applications().filter(|it| it.state().job_active);
    active
        .filter_map(|it| Some((Arc::clone(it), view.job(&it.state().job_id)?)))
        .collect()
}

/// `None` if the job has ended.
fn observation(
    applications: &Applications,
    application: &v1::ApplicationRecord,
    job: &v1::JobRecord,
    readings: &Readings,
) -> Option<Observation> {
    let graph = job.graph.as_ref()?;
    let spec = application.current_version()?.spec.as_ref()?;
    // The adaptive scheduler chooses the parallelism itself.
    let policy = spec
        .autoscaling_policy()
        .filter(|_| graph.adaptive.is_none());
    let obtainable =
        |_| provisioning::obtainable(&applications.cluster, provisioning::tenant(application));
    let is_running = job.state() == v1::JobState::Running;
    Some(Observation {
        now_ms: u64::try_from(applications.term.monotonic_ms()).unwrap_or(0),
        attempt: job.attempt,
        parallelism: observe::parallelism(graph).unwrap_or(1),
        objective: policy.map(|policy| observe::objective(policy, graph)),
        available_slots: u32::try_from(policy.map_or(0, obtainable)).unwrap_or(u32::MAX),
        operation_in_progress: !is_running || !application.state().queue.is_empty(),
        operators: observe::operators(graph, readings),
    })
}

fn report(observation: &Observation, decision: &Decision) -> Report {
    let lag = decision.lag.as_ref();
    Report {
        lag_ms: lag.map(|it| it.ms),
        lagging_source: lag.map(|it| it.source.clone()).unwrap_or_default(),
        decision: observation
            .objective
            .map_or_default(|_| decision.to_string()),
        obstacle: decision.obstacle().map(ToString::to_string),
    }
}

/// The policy notices a rescale that has not taken place, and repeats it later.
async fn request(applications: &Arc<Applications>, application: &str, decision: &Decision) {
    let request = Request {
        request_id: uuid::Uuid::now_v7().simple().to_string(),
        requested_by: PRINCIPAL.to_owned(),
        reason: decision.to_string(),
        command: Command::Rescale(decision.to),
        precondition: None,
    };
    let submitted = application::submit(applications, application, request, None, |_| Ok(()));
    if let Err(error) = submitted.await {
        tracing::warn!(application = %application, %error, "autoscaler: the rescale was refused");
    }
}
