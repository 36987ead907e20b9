//! The settings of a table program that runs natively, which follow the rules for a script. Pure.

use std::collections::BTreeMap;

use weir_application::spec::{CHECKPOINT_INTERVAL_SETTING as INTERVAL, SpecError, SpecExt as _};
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;
use weir_sql::java::{PLANNER, requires_native};

use crate::application::planning::compatibility::State;
use crate::application::planning::settings::{MANAGED, Plan, Settings};

const MAX_PARALLELISM: &str = "pipeline.max-parallelism";

pub struct NativeSettings<'a> {
    pub connectors: ConnectorRegistry,
    /// Without `settings`, which reach the plan through main() and can have any key.
    pub spec: v1::ApplicationSpec,
    pub job_defaults: &'a BTreeMap<String, String>,
    pub state: Option<&'a State>,
}

impl NativeSettings<'_> {
    fn of_script(&self, key_groups: Option<u32>) -> Settings<'_> {
        Settings {
            connectors: self.connectors,
            spec: &self.spec,
            job_defaults: self.job_defaults,
            key_groups,
            parallelism: self.spec.parallelism,
        }
    }

    fn key_groups(&self) -> Option<u32> {
        self.state.and_then(State::key_groups)
    }

    /// It cannot fail, because the program may turn out to be hosted.
    pub fn request(&self) -> v1::NativePlanning {
        let mut defaults = self.of_script(None).defaults().unwrap_or_default();
        defaults.retain(|key, _| {
            key == MAX_PARALLELISM || MANAGED.iter().any(|(managed, _)| key == managed)
        });
        if let Some(key_groups) = self.key_groups() {
            defaults.insert(MAX_PARALLELISM.to_owned(), key_groups.to_string());
        }
        v1::NativePlanning {
            has_hosted_state: self.state.is_some_and(State::is_hosted),
            has_native_state: self.state.is_some_and(|state| !state.is_hosted()),
            defaults,
        }
    }

    /// Whether a stored plan of the same program suits the state and the parallelism.
    pub fn can_reuse(&self, plan: &v1::JobGraph, parallelism: u32) -> bool {
        let has_hosted_state = self.state.is_some_and(State::is_hosted);
        if plan.hosted.is_some() {
            return has_hosted_state
                || !plan
                    .options
                    .get(PLANNER)
                    .is_some_and(|planner| requires_native(planner));
        }
        !has_hosted_state
            && self
                .key_groups()
                .is_none_or(|key_groups| key_groups == plan.max_parallelism)
            && self.rescale(plan, parallelism).is_ok()
    }

    pub fn rescale(&self, plan: &v1::JobGraph, parallelism: u32) -> Result<Plan, SpecError> {
        self.of_script(self.key_groups()).rescale(plan, parallelism)
    }

    pub fn complete(&self, mut graph: v1::JobGraph) -> Result<Plan, SpecError> {
        // As in a hosted job, only the application's field turns checkpoints on or off.
        let is_off = graph
            .checkpoint
            .as_ref()
            .is_none_or(|checkpoint| checkpoint.interval_ms == 0);
        if is_off || !self.spec.takes_periodic_checkpoints() {
            graph.options.remove(INTERVAL);
        }
        if let Some(java) = &mut graph.java {
            java.location.clear();
        }
        self.of_script(self.key_groups()).complete(graph)
    }
}
