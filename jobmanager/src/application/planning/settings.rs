//! The job settings of an application. Pure.
//!
//! In order of precedence: the fields of the spec, `SET` in the script, the spec's `settings`, the
//! cluster's `job_defaults`, and Weir's defaults for applications.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use weir_application::spec::{
    CHECKPOINT_INTERVAL_SETTING as INTERVAL, MIN_PAUSE_SETTING as MIN_PAUSE,
    PARALLELISM_SETTING as PARALLELISM, SpecError, SpecExt, worker_fields,
};
use weir_common::problem::{Action, Remedy};
use weir_common::units::parse_duration_ms;
use weir_connectors_api::ConnectorRegistry;
use weir_job::hosted;
use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_sql::guarantee::exactly_once_sinks;
use weir_sql::options::current_key;
use weir_sql::{SessionOptions, SqlError};

type Options = BTreeMap<String, String>;

const TABLE_PARALLELISM: &str = "table.exec.resource.default-parallelism";
const MAX_PARALLELISM: &str = "pipeline.max-parallelism";
pub const NAME: &str = "pipeline.name";
pub const RESTORE_PATH: &str = "execution.state-recovery.path";
pub const IGNORE_UNCLAIMED: &str = "execution.state-recovery.ignore-unclaimed-state";
pub const RESTART_STRATEGY: &str = "restart-strategy.type";
const CLAIM_MODE: &str = "execution.state-recovery.claim-mode";
const SCHEDULER: &str = "jobmanager.scheduler";
const SCHEDULER_MODE: &str = "scheduler-mode";

/// Stands for the application's storage, which replaces it when a job starts.
pub const STORAGE: &str = "s3://application-storage";
/// Weir manages these for an application.
pub const MANAGED: [(&str, &str); 3] = [
    ("execution.checkpointing.dir", STORAGE),
    ("execution.checkpointing.savepoint-dir", STORAGE),
    (
        "execution.checkpointing.externalized-checkpoint-retention",
        "RETAIN_ON_CANCELLATION",
    ),
];
/// Defaults for plain jobs that would keep an application from running or from keeping its state.
const NOT_INHERITED: [&str; 9] = [
    weir_session::jobs::PROFILE_SETTING,
    NAME,
    RESTORE_PATH,
    CLAIM_MODE,
    SCHEDULER,
    SCHEDULER_MODE,
    IGNORE_UNCLAIMED,
    RESTART_STRATEGY,
    "restart-strategy.exponential-delay.attempts-before-reset-backoff",
];

/// A planned version.
pub struct Plan {
    /// Without warnings, so that it does not depend on line numbers.
    pub graph: v1::JobGraph,
    pub parallelism: u32,
    pub warnings: Vec<String>,
}

/// Everything besides the script that determines a plan's settings.
pub struct Settings<'a> {
    pub connectors: ConnectorRegistry,
    pub spec: &'a v1::ApplicationSpec,
    pub job_defaults: &'a Options,
    /// The number of key groups of the state to restore, if there is any.
    pub key_groups: Option<u32>,
    /// Overrides the settings. 0 leaves the parallelism to them.
    pub parallelism: u32,
}

impl Settings<'_> {
    /// The settings with which the script starts.
    pub fn defaults(&self) -> Result<Options, SpecError> {
        let mut options = inherited(self.job_defaults);
        options.insert(NAME.to_owned(), self.spec.name.clone());
        if let Some(key_groups) = self.key_groups {
            options.insert(MAX_PARALLELISM.to_owned(), key_groups.to_string());
        }
        options.extend(MANAGED.map(|(key, value)| (key.to_owned(), value.to_owned())));
        options.extend(self.own()?);
        options.extend(checkpoint_fields(self.spec).map(|(key, value)| (key.to_owned(), value)));
        if !self.spec.takes_periodic_checkpoints() {
            options.remove(INTERVAL);
        }
        if self.parallelism > 0 {
            options.remove(TABLE_PARALLELISM);
            options.insert(PARALLELISM.to_owned(), self.parallelism.to_string());
        }
        if !options.contains_key(MAX_PARALLELISM) {
            let key_groups = self.default_key_groups(&options)?;
            options.insert(MAX_PARALLELISM.to_owned(), key_groups.to_string());
        }
        if let Some(key_groups) = self.key_groups {
            self.check_fields(key_groups)?;
        }
        Ok(options)
    }

    /// The spec's `settings` under their current keys, with normalized values.
    fn own(&self) -> Result<Options, SpecError> {
        let mut options = SessionOptions::default();
        for (key, value) in &self.spec.settings {
            let invalid = |message: String| SpecError::new(&["settings", key], message);
            (options.set(key, value)).map_err(|error| invalid(error.to_string()))?;
            let key = current_key(key).unwrap_or(key);
            if let Some(reason) = conflict(key, options.get(key).unwrap_or(value)) {
                return Err(SpecError {
                    remedy: reason.remedy,
                    ..invalid(reason.message)
                });
            }
        }
        let all = options.iter();
        Ok(all
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect())
    }

    /// Enough for the highest parallelism that the application may reach.
    fn default_key_groups(&self, options: &Options) -> Result<u32, SpecError> {
        let mut session = SessionOptions::with_defaults(options).map_err(general)?;
        let highest = self.spec.autoscaling_policy().map_or(1, |it| it.max);
        let highest = highest.max(session.parallelism()).to_string();
        session.set(TABLE_PARALLELISM, &highest).map_err(general)?;
        session.max_parallelism().map_err(general)
    }

    fn check_fields(&self, key_groups: u32) -> Result<(), SpecError> {
        let autoscaling = self.spec.autoscaling.filter(|it| it.enabled);
        let autoscaling = autoscaling.unwrap_or_default();
        let fields: [(&[&str], u32); 3] = [
            (&["parallelism"], self.spec.parallelism),
            (&["autoscaling", "min"], autoscaling.min),
            (&["autoscaling", "max"], autoscaling.max),
        ];
        let Some((field, value)) = fields.into_iter().find(|(_, it)| *it > key_groups) else {
            return Ok(());
        };
        let skip = Action::SkipState.worded("deploy with --no-state");
        let advice = match self.key_groups {
            Some(_) => {
                format!(
                    "it is fixed for the application's state, so choose a lower value or {skip}"
                )
            }
            None => "raise that setting or choose a lower value".to_owned(),
        };
        let message = format!("{value} exceeds '{MAX_PARALLELISM}' ({key_groups}); {advice}");
        Err(SpecError::new(field, message).marking(skip))
    }

    /// Checks the settings that the script has left, and applies those that override them.
    pub fn complete(&self, mut graph: v1::JobGraph) -> Result<Plan, SpecError> {
        for (key, value) in &graph.options {
            if let Some(reason) = conflict(key, value) {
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
        warnings.extend(apply_worker_fields(
            self.spec,
            &mut graph,
            self.job_defaults,
        ));
        graph.checkpoint = Some(session.checkpoint());
        hosted::normalize(&mut graph);
        warnings.extend(uncommitted_output(&graph, self.connectors));
        let planned = session.parallelism();
        let parallelism = self.parallelism_for(planned);
        if parallelism != planned {
            graph = Rescale::whole(parallelism)
                .applied(&graph)
                .map_err(|refusal| SpecError::new(&["parallelism"], refusal))?;
            if self.parallelism > 0 {
                warnings.push(format!(
                    "the script's parallelism of {planned} is ignored, because the field \
                     'parallelism' takes precedence"
                ));
            }
        }
        graph.options.remove(TABLE_PARALLELISM);
        (graph.options).insert(PARALLELISM.to_owned(), parallelism.to_string());
        Ok(Plan {
            graph,
            parallelism,
            warnings,
        })
    }

    /// Applies only the parallelism to a plan that was completed with the parallelism `planned`.
    pub fn rescale(&self, stored: &v1::JobGraph, planned: u32) -> Result<Plan, SpecError> {
        self.check_fields(stored.max_parallelism)?;
        let parallelism = self.parallelism_for(planned);
        let mut graph = match parallelism == planned {
            true => stored.clone(),
            false => Rescale::whole(parallelism)
                .applied(stored)
                .map_err(|refusal| SpecError::new(&["parallelism"], refusal))?,
        };
        (graph.options).insert(PARALLELISM.to_owned(), parallelism.to_string());
        Ok(Plan {
            graph,
            parallelism,
            warnings: Vec::new(),
        })
    }

    fn parallelism_for(&self, planned: u32) -> u32 {
        match (self.parallelism, self.spec.autoscaling_policy()) {
            (0, Some(policy)) => planned.max(policy.min).min(policy.max),
            (0, None) => planned,
            (chosen, _) => chosen,
        }
    }

    /// The settings that the script cannot change.
    fn fixed(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        let managed = MANAGED.map(|(key, value)| (key, value.to_owned()));
        managed.into_iter().chain(checkpoint_fields(self.spec))
    }

    /// A warning for each value that the user has set and that does not apply.
    fn overridden(&self, planned: &Options) -> Result<Vec<String>, SpecError> {
        let fixed: BTreeMap<_, _> = self.fixed().collect();
        let ignored = fixed.iter().filter_map(|(key, value)| {
            let reason = match *key {
                INTERVAL | MIN_PAUSE
                    if parse_duration_ms(planned.get(*key)?) == parse_duration_ms(value) =>
                {
                    return None;
                }
                INTERVAL if !self.spec.takes_periodic_checkpoints() => {
                    "the field 'checkpoints.enabled' is false"
                }
                MIN_PAUSE => "the field 'checkpoints.min_pause' takes precedence",
                INTERVAL => "the field 'checkpoints.interval' takes precedence",
                _ if planned.get(*key)? == value => return None,
                _ => "Weir keeps an application's checkpoints and snapshots in its own storage",
            };
            Some(format!("'{key}' is ignored, because {reason}"))
        });
        let replaced = self.own()?.into_iter().filter_map(|(key, value)| {
            let is_replaced = !fixed.contains_key(key.as_str()) && *planned.get(&key)? != value;
            is_replaced.then(|| format!("settings.{key}: the script's SET takes precedence"))
        });
        Ok(ignored.chain(replaced).collect())
    }
}

/// The settings that the fields under `checkpoints` stand for.
pub fn checkpoint_fields(
    spec: &v1::ApplicationSpec,
) -> impl Iterator<Item = (&'static str, String)> + use<> {
    let interval = match spec.takes_periodic_checkpoints() {
        true => spec.checkpoint_interval(),
        false => Some(Duration::ZERO),
    };
    let fields = [
        (INTERVAL, interval),
        (MIN_PAUSE, spec.checkpoint_min_pause()),
    ]
    .into_iter();
    fields.filter_map(|(key, value)| Some((key, format!("{} ms", value?.as_millis()))))
}

/// Returns a warning for each setting of the code that a field overrides.
fn apply_worker_fields(
    spec: &v1::ApplicationSpec,
    graph: &mut v1::JobGraph,
    job_defaults: &Options,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for (key, value) in worker_fields(spec) {
        let former = graph.options.insert(key.clone(), value.clone());
        if former.is_some_and(|former| former != value && job_defaults.get(&key) != Some(&former)) {
            warnings.push(format!(
                "'{key}' is ignored, because the application's field takes precedence"
            ));
        }
    }
    warnings
}

/// A warning if sinks commit with checkpoints and the job takes no periodic ones.
fn uncommitted_output(graph: &v1::JobGraph, connectors: ConnectorRegistry) -> Option<String> {
    let is_off = graph
        .checkpoint
        .as_ref()
        .is_some_and(|it| it.interval_ms == 0);
    if !is_off || graph.bounded {
        return None;
    }
    let sinks = exactly_once_sinks(graph, connectors);
    (!sinks.is_empty()).then(|| {
        format!(
            "checkpoints are disabled, so rows written to '{}' are committed only by a snapshot, \
             a stop or an update",
            sinks.join("', '")
        )
    })
}

/// The cluster's defaults that apply to applications, under their current keys.
pub fn inherited(job_defaults: &Options) -> Options {
    let inherited = job_defaults.iter().filter_map(|(key, value)| {
        let key = current_key(key).unwrap_or(key);
        let is_dropped = NOT_INHERITED.contains(&key) || turns_checkpoints_off(key, value);
        (!is_dropped).then(|| (key.to_owned(), value.clone()))
    });
    inherited.collect()
}

/// Why an application cannot have this setting. The error has no field yet.
pub fn conflict(key: &str, value: &str) -> Option<SpecError> {
    let instead = |reason: &str, remedy: Remedy| {
        let message = format!("{reason}; remove the setting, and {remedy}");
        SpecError::new(&[], message).marking(remedy)
    };
    Some(match (key, value) {
        (SCHEDULER, "adaptive") | (SCHEDULER_MODE, _) => instead(
            "an application cannot use the adaptive scheduler",
            use_autoscaling(),
        ),
        (RESTORE_PATH, _) => instead(
            "an application resumes from its own state",
            Action::UseSavepoint.worded("use `weir app deploy --from-savepoint` once"),
        ),
        (CLAIM_MODE, "CLAIM") => SpecError::new(
            &[],
            "an application never claims a savepoint; remove the setting, and delete the savepoint \
             when it is no longer needed",
        ),
        _ if turns_checkpoints_off(key, value) => SpecError::new(
            &[],
            "an application needs checkpoints to recover and to be updated; choose an interval \
             above 0",
        ),
        _ => return None,
    })
}

pub fn use_autoscaling() -> Remedy {
    Action::UseAutoscaling.worded("use `autoscaling:` instead")
}

fn turns_checkpoints_off(key: &str, value: &str) -> bool {
    key == INTERVAL && parse_duration_ms(value) == Ok(0)
}

fn general(error: SqlError) -> SpecError {
    SpecError::new(&[], error.to_string())
}
