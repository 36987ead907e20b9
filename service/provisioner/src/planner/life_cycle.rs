//! Follows each instance through the backend's lists and the leader's registrations.

use std::collections::BTreeMap;

use super::failures::Failures;
use super::{Action, Phase, Planner, Timing, Tracked};
use crate::{Instance, InstanceState, Pool, StopMode, Worker};

/// A request to stop is repeated after this long if it has had no effect.
const STOP_RETRY_MS: u64 = 5000;
/// Moving large state takes minutes. After this long the task manager is put back to work.
const RETIRE_TIMEOUT_MS: u64 = 900_000;

impl Planner {
    pub(super) fn listed(&mut self, now_ms: u64, instances: Vec<Instance>) -> Vec<Action> {
        self.has_listed = true;
        self.list_error = None;
        let mut known = std::mem::take(&mut self.instances);
        let mut actions = Vec::new();
        for instance in instances {
            let mut tracked = known.remove(&instance.name).unwrap_or_else(|| {
                let mut adopted = Tracked::new(instance.pool, self.limits.slots, now_ms);
                // An exit under an earlier leader says nothing about the next start.
                if matches!(instance.state, InstanceState::Exited(_)) {
                    adopted.phase = Phase::Leaving;
                }
                adopted
            });
            tracked.state = instance.state;
            tracked.is_outdated = instance.outdated;
            actions.extend(tracked.on_listed(&instance.name, &mut self.failures, now_ms));
            self.instances.insert(instance.name, tracked);
        }
        for (name, tracked) in known {
            let reason = "the task manager disappeared";
            actions.extend(tracked.fail(&name, reason, &mut self.failures, now_ms));
        }
        actions
    }

    /// If the instance exists after all, the next list adopts it.
    pub(super) fn start_failed(
        &mut self,
        now_ms: u64,
        name: String,
        reason: String,
    ) -> Vec<Action> {
        let tracked = self.instances.remove(&name);
        let failed = tracked.and_then(|it| it.fail(&name, &reason, &mut self.failures, now_ms));
        failed.into_iter().collect()
    }

    pub(super) fn follow(&mut self, now_ms: u64, workers: &[Worker]) -> Vec<Action> {
        let mut registered: BTreeMap<&str, &Worker> = workers
            .iter()
            .filter_map(|worker| Some((worker.instance.as_deref()?, worker)))
            // A task manager cannot speak for an instance of another profile.
            .filter(|(name, worker)| {
                let profile = crate::PoolName::of(&worker.pool).profile;
                let tracked = self.instances.get(*name);
                tracked.is_none_or(|tracked| crate::PoolName::of(&tracked.pool).profile == profile)
            })
            .collect();
        let mut actions = Vec::new();
        for (name, tracked) in &mut self.instances {
            tracked.on_registration(registered.remove(name.as_str()), &mut self.failures, now_ms);
            actions.extend(tracked.on_time(name, &self.timing, &mut self.failures, now_ms));
        }
        let unknown = registered.iter().filter(|(_, worker)| !worker.is_draining);
        actions.extend(unknown.map(|(name, _)| Action::Dismiss((*name).to_owned())));
        let instances = &self.instances;
        self.failures.expire(now_ms, |pool: &Pool| {
            let mut all = instances.values();
            all.any(|tracked| tracked.pool == *pool && tracked.phase == Phase::Starting)
        });
        actions
    }
}

impl Tracked {
    fn is_expected_to_exit(&self) -> bool {
        matches!(self.phase, Phase::Leaving | Phase::Stopping(_))
    }

    fn fail(
        &self,
        name: &str,
        reason: &str,
        failures: &mut Failures,
        now_ms: u64,
    ) -> Option<Action> {
        if self.is_expected_to_exit() {
            return None;
        }
        failures.record(self, reason, now_ms);
        Some(Action::Failed {
            name: name.to_owned(),
            reason: reason.to_owned(),
        })
    }

    fn kill(
        &mut self,
        name: &str,
        reason: &str,
        failures: &mut Failures,
        now_ms: u64,
    ) -> Vec<Action> {
        let failed = self.fail(name, reason, failures, now_ms);
        let stop = self.stop(name, StopMode::Kill, now_ms);
        failed.into_iter().chain([stop]).collect()
    }

    fn on_listed(&mut self, name: &str, failures: &mut Failures, now_ms: u64) -> Vec<Action> {
        let is_retry_due = now_ms.saturating_sub(self.stop_sent_ms) >= STOP_RETRY_MS;
        match (self.state.clone(), self.phase) {
            (InstanceState::Stopping, Phase::Leaving | Phase::Stopping(StopMode::Drain)) => {}
            (InstanceState::Exited(reason), phase) if phase != Phase::Stopping(StopMode::Kill) => {
                return self.kill(name, &reason, failures, now_ms);
            }
            (_, Phase::Stopping(mode)) if is_retry_due => {
                self.stop_sent_ms = now_ms;
                return vec![Action::Stop(name.to_owned(), mode)];
            }
            (_, Phase::Stopping(_)) => {}
            (InstanceState::Stopping, _) => self.enter(Phase::Leaving, now_ms),
            _ => {}
        }
        Vec::new()
    }

    fn on_registration(&mut self, worker: Option<&Worker>, failures: &mut Failures, now_ms: u64) {
        let Some(worker) = worker else {
            self.used_slots = 0;
            if matches!(self.phase, Phase::Serving | Phase::Retiring) {
                failures.record(self, "the task manager stopped responding", now_ms);
                self.enter(Phase::Lost, now_ms);
            }
            return;
        };
        self.slots = worker.slots;
        self.used_slots = worker.used_slots;
        self.is_movable = worker.is_movable;
        match self.phase {
            Phase::Leaving | Phase::Stopping(_) => {}
            _ if worker.is_draining => self.enter(Phase::Leaving, now_ms),
            Phase::Starting | Phase::Lost => {
                failures.registered(&self.pool);
                self.enter(Phase::Serving, now_ms);
            }
            Phase::Serving | Phase::Retiring => {}
        }
    }

    fn on_time(
        &mut self,
        name: &str,
        timing: &Timing,
        failures: &mut Failures,
        now_ms: u64,
    ) -> Vec<Action> {
        let elapsed_ms = now_ms.saturating_sub(self.phase_since_ms);
        let reason = match self.phase {
            Phase::Retiring if self.used_slots == 0 => {
                return vec![self.stop(name, StopMode::Drain, now_ms)];
            }
            Phase::Retiring if !self.is_movable || elapsed_ms >= RETIRE_TIMEOUT_MS => {
                self.enter(Phase::Serving, now_ms);
                return vec![Action::Reinstate(name.to_owned())];
            }
            Phase::Starting if elapsed_ms >= timing.start_ms => self.start_timeout_reason(timing),
            Phase::Lost if elapsed_ms >= timing.unresponsive_ms => {
                "the task manager stopped responding and was killed".to_owned()
            }
            Phase::Leaving | Phase::Stopping(StopMode::Drain) if elapsed_ms >= timing.stop_ms => {
                return vec![self.stop(name, StopMode::Kill, now_ms)];
            }
            _ => return Vec::new(),
        };
        self.kill(name, &reason, failures, now_ms)
    }

    fn start_timeout_reason(&self, timing: &Timing) -> String {
        let cause = match &self.state {
            InstanceState::Pending(Some(reason)) => format!(": {reason}"),
            _ => String::new(),
        };
        format!(
            "the task manager did not register within {} ms (provisioner.start_timeout_ms){cause}",
            timing.start_ms
        )
    }
}
