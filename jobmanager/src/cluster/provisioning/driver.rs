//! Feeds the planner and carries out its actions.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use weir_common::metric_names;
use weir_provisioner::{
    Action, Backend, BackendError, Event, InstanceSpec, Limits, Planner, Sizing, Timing,
};

use super::{capacity, claims, takeover};
use crate::cluster::Cluster;
use crate::cluster::members::Members;

/// The resolution of the planner's delays. Changes of supply and demand wake the driver earlier.
const TICK: Duration = Duration::from_millis(250);
/// Between two lists while instances come or go, and while they do not.
const LIST_INTERVAL_CHANGING: Duration = Duration::from_millis(500);
const LIST_INTERVAL_STEADY: Duration = Duration::from_secs(5);
const BACKEND_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs for one term of leadership.
pub async fn run(cluster: Arc<Cluster>) {
    let mut driver = Driver::new(&cluster);
    if driver.is_some() {
        cluster
            .term
            .spawn(takeover::report_dead_task_managers(Arc::clone(&cluster)));
    }
    let mut resources = cluster.resources();
    loop {
        claims::refresh(&cluster);
        if let Some(driver) = &mut driver {
            driver.turn().await;
        }
        tokio::select! {
            () = cluster.provisioning.demand_changed.notified() => {}
            Ok(()) = resources.changed() => {}
            () = tokio::time::sleep(TICK) => {}
        }
    }
}

struct Driver {
    cluster: Arc<Cluster>,
    backend: Arc<dyn Backend>,
    limits: Limits,
    listed_at: Option<Instant>,
    list_error: Option<String>,
    /// Provisioned task managers that were registered at the last turn.
    registered: usize,
}

impl Driver {
    fn new(cluster: &Arc<Cluster>) -> Option<Self> {
        let (backend, limits) = (cluster.backend.clone()?, capacity::limits(cluster)?);
        let prefix = format!("tm-{:08x}", rand::random::<u32>());
        let planner = Planner::new(limits, Timing::new(&cluster.env.config), prefix);
        *cluster.provisioning.planner.lock() = Some(planner);
        Some(Self {
            cluster: Arc::clone(cluster),
            backend,
            limits,
            listed_at: None,
            list_error: None,
            registered: 0,
        })
    }

    /// Backend calls of one turn end before the next list, so that a list is never out of date.
    async fn turn(&mut self) {
        if self.is_list_due() {
            let listed = self.list().await;
            let actions = self.step(Event::Listed(listed));
            self.carry_out(actions).await;
        }
        let actions = self.observe();
        self.carry_out(actions).await;
        let planner = self.cluster.provisioning.planner.lock();
        let counts = (planner.as_ref()).map(|it| (it.instance_count(), it.missing_slots()));
        report(counts.unwrap_or_default());
    }

    fn is_list_due(&mut self) -> bool {
        let members = self.cluster.members.lock();
        let provisioned = members.iter().filter(|(_, it)| !it.instance.is_empty());
        let registered = provisioned.count();
        // A prompt list lets the successor of a crashed instance reuse what it left.
        let has_lost_one = registered < std::mem::replace(&mut self.registered, registered);
        let planner = self.cluster.provisioning.planner.lock();
        let interval = match planner.as_ref().is_some_and(Planner::is_steady) {
            true => LIST_INTERVAL_STEADY,
            false => LIST_INTERVAL_CHANGING,
        };
        has_lost_one || self.listed_at.is_none_or(|at| at.elapsed() >= interval)
    }

    async fn list(&mut self) -> Result<Vec<weir_provisioner::Instance>, String> {
        let listed = bounded(self.backend.list()).await;
        self.listed_at = Some(Instant::now());
        let error = listed.as_ref().err().cloned();
        if let Some(error) = error.as_ref().filter(|_| error != self.list_error) {
            tracing::warn!("failed to list the provisioned task managers: {error}");
        }
        self.list_error = error;
        listed
    }

    fn step(&self, event: Event) -> Vec<Action> {
        let now_ms = u64::try_from(self.cluster.term.monotonic_ms()).unwrap_or_default();
        let mut planner = self.cluster.provisioning.planner.lock();
        (planner.as_mut()).map_or_else(Vec::new, |planner| planner.step(now_ms, event))
    }

    /// Decides under the lock of the members, so that no job lands on a task manager that was
    /// just found idle.
    fn observe(&self) -> Vec<Action> {
        let (is_settling, now_ms) = (
            capacity::is_settling(&self.cluster),
            self.cluster.lease_ms(),
        );
        let mut members = self.cluster.members.lock();
        let mut cluster = members.cluster(is_settling);
        while members.make_room(self.limits, &cluster) {
            cluster = members.cluster(is_settling);
        }
        // A suspect for which there is no task manager is better off in the shared pool.
        let sizing = Sizing::new(self.limits, &cluster);
        members.clear_suspects(now_ms, |owner| !sizing.is_refused(owner));
        *self.cluster.provisioning.sizing.lock() = Some(sizing);
        let actions = self.step(Event::Observed(&cluster));
        actions.iter().for_each(|action| mark(&mut members, action));
        actions
    }

    async fn carry_out(&self, actions: Vec<Action>) {
        join_all(actions.into_iter().map(|action| self.execute(action))).await;
    }

    async fn execute(&self, action: Action) {
        match action {
            Action::Start(spec) => self.start(spec).await,
            Action::Stop(name, mode) => {
                tracing::debug!(instance = %name, ?mode, "stopping a task manager");
                if let Err(error) = bounded(self.backend.stop(&name, mode)).await {
                    tracing::warn!(instance = %name, "failed to stop a task manager: {error}");
                }
            }
            Action::Failed { name, reason } => self.failed(&name, &reason),
            Action::Retire(name) => {
                tracing::info!(instance = %name, "removing a task manager that is surplus or outdated");
            }
            Action::Reinstate(name) => {
                tracing::info!(instance = %name, "keeping a task manager that was to be removed");
            }
            Action::Dismiss(name) => {
                tracing::warn!(instance = %name, "dismissing a task manager that the provisioner does not know");
            }
        }
    }

    async fn start(&self, spec: InstanceSpec) {
        let pool = spec.pool.as_deref().unwrap_or("shared");
        tracing::info!(instance = %spec.name, pool, "starting a task manager");
        let Err(reason) = bounded(self.backend.start(&spec)).await else {
            return;
        };
        let name = spec.name;
        for action in self.step(Event::StartFailed { name, reason }) {
            if let Action::Failed { name, reason } = action {
                self.failed(&name, &reason);
            }
        }
    }

    fn failed(&self, instance: &str, reason: &str) {
        tracing::warn!(instance, "a provisioned task manager failed: {reason}");
        metrics::counter!(metric_names::PROVISIONER_FAILURES).increment(1);
        let registered = self.cluster.members.lock().find_instance(instance);
        if let Some((id, address)) = registered {
            self.cluster.dead(&id, &address);
        }
        let now_ms = self.cluster.lease_ms();
        self.cluster.members.lock().blame(instance, now_ms);
        let jobs = (self.cluster.members.lock()).explain_departure(instance, reason);
        for job in jobs {
            tracing::warn!(%job, "task manager {instance} failed: {reason}");
        }
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        report((0, 0));
    }
}

/// Applies the part of an action that concerns slot allocation.
fn mark(members: &mut Members, action: &Action) {
    match action {
        Action::Retire(name) => members.set_retiring(name, true),
        Action::Reinstate(name) => members.set_retiring(name, false),
        Action::Dismiss(name) => members.dismiss(name),
        Action::Start(_) | Action::Stop(..) | Action::Failed { .. } => {}
    }
}

fn report((instances, missing_slots): (usize, usize)) {
    metrics::gauge!(metric_names::PROVISIONED_TASK_MANAGERS).set(instances as f64);
    metrics::gauge!(metric_names::PROVISIONER_MISSING_SLOTS).set(missing_slots as f64);
}

async fn bounded<T>(call: impl Future<Output = Result<T, BackendError>>) -> Result<T, String> {
    match tokio::time::timeout(BACKEND_TIMEOUT, call).await {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(_) => Err(format!(
            "the provisioner's backend did not answer within {} s",
            BACKEND_TIMEOUT.as_secs()
        )),
    }
}
