//! Applies the settings that a native script cannot override to its graph.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use weir_application::spec::{DEFAULT_CHECKPOINT_INTERVAL, SpecError, SpecExt as _, worker_fields};
use weir_common::settings::{CHECKPOINT_INTERVAL, CHECKPOINT_MIN_PAUSE, TABLE_PARALLELISM};
use weir_common::units::parse_duration_ms;
use weir_job::hosted;
use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_sql::SessionOptions;
use weir_sql::guarantee::exactly_once_sinks;

use super::{Code, MANAGED, Options, Plan, Settings, Target, checkpoint_fields, general};

impl Settings<'_> {
    /// Checks the settings that the script has left, and applies those that override them.
    pub fn complete(&self, mut graph: v1::JobGraph) -> Result<Plan, SpecError> {
        for (key, value) in &graph.options {
            if let Some(reason) = self.conflict(key, value) {
                let message = format!("the script sets '{key}' to '{value}', but {reason}");
                return Err(SpecError { message, ..reason });
            }
        }
        self.check_fields(graph.max_parallelism)?;
        let mut warnings = std::mem::take(&mut graph.warnings);
        warnings.extend(self.overridden(&graph.options)?);
        let mut session = SessionOptions::with_defaults(&graph.options).map_err(general)?;
        for (key, value) in self.fixed() {
            session.set(key, &value).map_err(general)?;
            graph.options.insert(key.to_owned(), value);
        }
        if self.target == Target::Service {
            warnings.extend(self.apply_worker_fields(&mut graph));
        }
        graph.checkpoint = Some(session.checkpoint());
        // Without checkpoints, a restart would repeat all output.
        if self.target == Target::Local && !self.spec.takes_periodic_checkpoints() {
            graph.restart = Some(session.restart());
        }
        hosted::normalize(&mut graph);
        warnings.extend(self.uncommitted_output(&graph));
        graph.options.remove(TABLE_PARALLELISM.key);
        let planned = session.parallelism();
        if self.parallelism > 0 && self.parallelism != planned {
            warnings.push(format!(
                "the script's parallelism of {planned} is ignored, because the field \
                 'parallelism' takes precedence"
            ));
        }
        Ok(Plan {
            warnings,
            ..self.rescale(graph, planned)?
        })
    }

    /// Applies only the parallelism to a graph that has the parallelism `planned`.
    pub fn rescale(&self, mut graph: v1::JobGraph, planned: u32) -> Result<Plan, SpecError> {
        self.check_fields(graph.max_parallelism)?;
        let parallelism = self.parallelism_for(planned);
        if parallelism != planned {
            let rescaled = Rescale::whole(parallelism).applied(&graph);
            graph = rescaled.map_err(|refusal| SpecError::new(&["parallelism"], refusal))?;
        }
        Ok(Plan::new(graph, parallelism, Vec::new()))
    }

    /// The settings that the script cannot change.
    fn fixed(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        let managed = MANAGED.map(|(key, value)| (key, value.to_owned()));
        managed.into_iter().chain(checkpoint_fields(self.spec))
    }

    /// A warning for each value that the user has set and that does not apply.
    fn overridden(&self, planned: &Options) -> Result<Vec<String>, SpecError> {
        let fixed = BTreeMap::from_iter(self.fixed());
        let ignored = fixed.iter().filter_map(|(key, value)| {
            let set = planned.get(*key)?;
            let reason = if *key != CHECKPOINT_INTERVAL.key && *key != CHECKPOINT_MIN_PAUSE.key {
                (set != value).then_some(
                    "Weir keeps an application's checkpoints and snapshots in its own storage",
                )?
            } else if parse_duration_ms(set) == parse_duration_ms(value) {
                return None;
            } else if *key == CHECKPOINT_MIN_PAUSE.key {
                "the field 'checkpoints.min_pause' takes precedence"
            } else if self.spec.takes_periodic_checkpoints() {
                "the field 'checkpoints.interval' takes precedence"
            } else if CHECKPOINT_INTERVAL.get(planned) == Some(DEFAULT_CHECKPOINT_INTERVAL) {
                // The planner adds its default.
                return None;
            } else {
                "the field 'checkpoints.enabled' is false"
            };
            Some(format!("'{key}' is ignored, because {reason}"))
        });
        let own = self.own(Code::Script)?;
        let replaced = own.into_iter().filter_map(|(key, value)| {
            let is_replaced = !fixed.contains_key(key.as_str()) && *planned.get(&key)? != value;
            is_replaced.then(|| format!("settings.{key}: the script's SET takes precedence"))
        });
        Ok(ignored.chain(replaced).collect())
    }

    /// Returns a warning for each setting of the script that a field overrides.
    fn apply_worker_fields(&self, graph: &mut v1::JobGraph) -> Vec<String> {
        let mut warnings = Vec::new();
        for (key, value) in worker_fields(self.spec) {
            let former = graph.options.insert(key.clone(), value.clone());
            if former.is_some_and(|former| {
                former != value && self.job_defaults.get(&key) != Some(&former)
            }) {
                warnings.push(format!(
                    "'{key}' is ignored, because the application's field takes precedence"
                ));
            }
        }
        warnings
    }

    /// A warning if sinks commit with checkpoints and the job takes no periodic ones.
    fn uncommitted_output(&self, graph: &v1::JobGraph) -> Option<String> {
        let is_off = graph
            .checkpoint
            .as_ref()
            .is_some_and(|config| config.interval_ms == 0);
        // The submission of a local job has its own warning.
        if !is_off || graph.finishes() || self.target == Target::Local {
            return None;
        }
        let sinks = exactly_once_sinks(graph, self.connectors);
        (!sinks.is_empty()).then(|| {
            format!(
                "checkpoints are disabled, so rows written to '{}' are committed only by a snapshot, \
                 a stop or an update",
                sinks.join("', '")
            )
        })
    }
}
