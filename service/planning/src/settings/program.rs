//! What an application gives to main(), and what it changes in the resulting graph.

#[cfg(test)]
mod tests;

use prost::Message as _;
use weir_application::spec::{DEFAULT_CHECKPOINT_INTERVAL, SpecError, SpecExt as _, worker_fields};
use weir_common::limits::PARALLELISM_MAX;
use weir_common::secrets::REFERENCE_START;
use weir_common::settings::{
    CHECKPOINT_INTERVAL, IGNORE_UNCLAIMED_STATE, MAX_PARALLELISM, PARALLELISM, RESTORE_PATH,
};
use weir_job::artifacts::sha256;
use weir_job::hosted;
use weir_job::rescale::Rescale;
use weir_proto::v1;

use super::{Code, Plan, STORAGE, Settings, conflict, is_managed, use_autoscaling};
use crate::upgrade::{PRECEDENCE, lacks_precedence};

const PROGRAM: &str = "program";
const APPLICATION: &str = "application";

pub struct ProgramSettings<'a> {
    /// Its parallelism is that of the field or the setting, and 0 if the application leaves it to the program and the cluster.
    settings: Settings<'a>,
    /// The spec without its `settings`, which reach a native plan through main() and can have any key.
    fields: v1::ApplicationSpec,
    /// Without the application's own parallelism.
    program: v1::Program,
    /// For the plan. `None` if the earlier plan has none.
    precedence: Option<&'a str>,
}

impl<'a> ProgramSettings<'a> {
    /// `earlier` is the application's latest plan.
    pub fn new(
        settings: Settings<'a>,
        code: &v1::Program,
        earlier: Option<&v1::JobGraph>,
    ) -> Result<Self, SpecError> {
        let spec = settings.spec;
        check(spec, code.kind())?;
        let mut options = settings.resolve(Code::Program)?;
        let precedence = precedence(spec, code.kind(), earlier)?;
        if precedence == Some(PROGRAM) {
            options.insert(PRECEDENCE.to_owned(), PROGRAM.to_owned());
        }
        let parallelism = own_parallelism(spec)?;
        Ok(Self {
            settings: Settings {
                parallelism,
                ..settings
            },
            fields: v1::ApplicationSpec {
                settings: Default::default(),
                parallelism,
                ..spec.clone()
            },
            program: with_fields(code.clone(), spec, options),
            precedence,
        })
    }

    /// See `ApplicationVersion.program_sha256`.
    pub fn digest(&self) -> String {
        let mut program = self.program.clone();
        // The path that the code came from makes no difference.
        program.code.iter_mut().for_each(|code| code.name.clear());
        sha256(&program.encode_to_vec())
    }

    /// What main() is called with.
    pub fn program(&self) -> v1::Program {
        let mut program = self.program.clone();
        let settings = &mut program.settings;
        // The job still needs Flink's checkpointing for snapshots. Weir just triggers no periodic one.
        if !self.fields.takes_periodic_checkpoints() {
            let interval = format!("{} ms", DEFAULT_CHECKPOINT_INTERVAL.as_millis());
            settings.insert(CHECKPOINT_INTERVAL.to_string(), interval);
        }
        let parallelism = self.settings.parallelism_for(PARALLELISM.get(settings));
        settings.insert(PARALLELISM.to_string(), parallelism.to_string());
        program
    }

    /// Whether the version's plan needs at most a rescale.
    pub fn can_reuse(&self, version: &v1::ApplicationVersion, plan: &v1::JobGraph) -> bool {
        let had_own = version
            .spec
            .as_ref()
            .is_some_and(|spec| own_parallelism(spec) != Ok(0));
        // At another parallelism, Flink may split a chain that cannot be rescaled as a whole.
        let is_scalable = hosted::highest_parallelism(plan).is_some();
        version.program_sha256 == self.digest()
            && (self.settings.parallelism > 0 || !had_own)
            && (is_scalable
                || self.settings.parallelism_for(version.parallelism) == version.parallelism)
    }

    /// For a table program that runs natively, which follows the rules for a script.
    pub fn of_native(&self) -> Settings<'_> {
        Settings {
            spec: &self.fields,
            ..self.settings
        }
    }

    /// What such a program starts with. It cannot fail, because the program may turn out to be hosted.
    pub fn native_defaults(&self) -> super::Options {
        let without_state = Settings {
            key_groups: None,
            ..self.of_native()
        };
        let mut defaults = without_state.resolve(Code::Script).unwrap_or_default();
        defaults.retain(|key, _| key == MAX_PARALLELISM.key || is_managed(key));
        let key_groups = self.settings.key_groups;
        defaults.extend(key_groups.map(|count| (MAX_PARALLELISM.to_string(), count.to_string())));
        defaults
    }

    pub fn complete_native(&self, mut graph: v1::JobGraph) -> Result<Plan, SpecError> {
        // As in a hosted job, only the application's field turns checkpoints on or off.
        let is_off = graph
            .checkpoint
            .as_ref()
            .is_none_or(|config| config.interval_ms == 0);
        if is_off || !self.fields.takes_periodic_checkpoints() {
            graph.options.remove(CHECKPOINT_INTERVAL.key);
        }
        if let Some(java) = &mut graph.java {
            java.location.clear();
        }
        self.of_native().complete(graph)
    }

    /// Applies the fields that take precedence over the program's own settings.
    pub fn complete(&self, mut graph: v1::JobGraph, is_reused: bool) -> Result<Plan, SpecError> {
        if graph.adaptive.is_some() {
            let remedy = use_autoscaling();
            let message = format!(
                "the program asks for the adaptive scheduler, which an application cannot use; \
                 remove that setting, and {remedy}"
            );
            return Err(SpecError::new(&[], message).marking(remedy));
        }
        hosted::normalize(&mut graph);
        graph.options.extend(worker_fields(&self.fields));
        if let Some(job) = &mut graph.hosted {
            // Both are set whenever a job starts.
            job.location.clear();
            job.flink_savepoint = None;
        }
        let precedence = self.precedence.map(str::to_owned);
        graph
            .options
            .extend(precedence.map(|value| (PRECEDENCE.to_owned(), value)));
        let mut warnings = std::mem::take(&mut graph.warnings);
        let keys = self.settings.spec.settings.keys();
        let ignored = keys.filter(|key| is_managed(key));
        warnings.extend(ignored.map(|key| {
            format!(
                "'{key}' is ignored, because Weir keeps an application's checkpoints and snapshots \
                 in its own storage"
            )
        }));
        if !hosted::is_batch(&graph) {
            warnings.extend(self.set_checkpoints(graph.checkpoint.get_or_insert_default()));
        }
        self.with_parallelism(graph, warnings, is_reused)
    }

    fn with_parallelism(
        &self,
        mut graph: v1::JobGraph,
        mut warnings: Vec<String>,
        is_reused: bool,
    ) -> Result<Plan, SpecError> {
        let scalable = graph
            .vertices
            .iter()
            .filter(|vertex| hosted::is_scalable(vertex));
        let planned = scalable.map(|vertex| vertex.parallelism).max();
        let widest = graph.widest_parallelism();
        let parallelism = self
            .settings
            .parallelism_for(planned.or(widest).unwrap_or(1));
        match planned {
            Some(planned) if planned != parallelism => {
                let rescaled = Rescale::whole(parallelism).applied(&graph);
                graph = rescaled.map_err(|refusal| SpecError::new(&["parallelism"], refusal))?;
                if !is_reused && self.settings.parallelism > 0 {
                    warnings.push(format!(
                        "the program's parallelism of {planned} is ignored, because the \
                         application's takes precedence"
                    ));
                }
            }
            None if widest != Some(parallelism) => {
                let mut warning = "the application's parallelism has no effect, because the \
                                   program sets that of every operator"
                    .to_owned();
                if self.precedence == Some(PROGRAM) {
                    warning += &format!(
                        "; to override env.setParallelism(), set '{PRECEDENCE}' to '{APPLICATION}'"
                    );
                }
                warnings.push(warning);
            }
            _ => {}
        }
        Ok(Plan::new(graph, parallelism, warnings))
    }

    /// Returns a warning, if there is one.
    fn set_checkpoints(&self, checkpoint: &mut v1::CheckpointConfig) -> Option<String> {
        STORAGE.clone_into(&mut checkpoint.directory);
        STORAGE.clone_into(&mut checkpoint.savepoint_directory);
        if let Some(pause) = self.fields.checkpoint_min_pause() {
            checkpoint.min_pause_ms = pause.as_millis() as u64;
        }
        if !self.fields.takes_periodic_checkpoints() {
            checkpoint.interval_ms = 0;
            return None;
        }
        let (interval, reason) = match self.fields.checkpoint_interval() {
            Some(interval) => (
                interval,
                "the field 'checkpoints.interval' takes precedence",
            ),
            None if checkpoint.interval_ms > 0 => return None,
            None => (
                DEFAULT_CHECKPOINT_INTERVAL,
                "an application needs checkpoints",
            ),
        };
        let interval_ms = interval.as_millis() as u64;
        let planned = std::mem::replace(&mut checkpoint.interval_ms, interval_ms);
        (planned != interval_ms).then(|| {
            format!(
                "the program's checkpoint interval of {planned} ms is ignored, because {reason}"
            )
        })
    }
}

/// The savepoint that main() was given applies to one start, not to the version. Fails if the
/// program has named a savepoint itself.
pub fn remove_restore_options(
    graph: &mut v1::JobGraph,
    given: &v1::Program,
) -> Result<(), SpecError> {
    if given.allow_non_restored_state && !given.settings.contains_key(IGNORE_UNCLAIMED_STATE.key) {
        graph.options.remove(IGNORE_UNCLAIMED_STATE.key);
    }
    let path = graph.options.remove(RESTORE_PATH.key);
    let own = path.as_deref().or(hosted::flink_savepoint(graph));
    match own.and_then(|path| conflict(RESTORE_PATH.key, path)) {
        Some(reason) if given.flink_savepoint.is_empty() => {
            let message = format!("the program sets '{RESTORE_PATH}', but {reason}");
            Err(SpecError { message, ..reason })
        }
        _ => Ok(()),
    }
}

/// The program with the fields of the spec that main() receives.
pub fn with_fields(
    code: v1::Program,
    spec: &v1::ApplicationSpec,
    settings: super::Options,
) -> v1::Program {
    v1::Program {
        main_class: spec.main_class.clone(),
        arguments: spec.arguments.clone(),
        flink_version: spec.flink_version.clone(),
        properties_json: spec.properties_json(),
        settings,
        ..code
    }
}

fn precedence<'a>(
    spec: &'a v1::ApplicationSpec,
    kind: v1::program::Kind,
    earlier: Option<&v1::JobGraph>,
) -> Result<Option<&'a str>, SpecError> {
    Ok(match spec.settings.get(PRECEDENCE).map(String::as_str) {
        Some(chosen @ (PROGRAM | APPLICATION)) => Some(chosen),
        Some(_) => {
            let message = format!("expected '{PROGRAM}' or '{APPLICATION}'");
            return Err(SpecError::new(&["settings", PRECEDENCE], message));
        }
        None if earlier.is_some_and(lacks_precedence) => None,
        // As for a script that runs natively.
        None if kind == v1::program::Kind::Sql => Some(APPLICATION),
        None => Some(PROGRAM),
    })
}

/// From the field or the setting. 0 if the spec has neither.
fn own_parallelism(spec: &v1::ApplicationSpec) -> Result<u32, SpecError> {
    let Some(text) = spec.settings.get(PARALLELISM.key) else {
        return Ok(spec.parallelism);
    };
    let parsed = text.trim().parse().ok();
    parsed
        .filter(|number| (1..=PARALLELISM_MAX).contains(number))
        .ok_or_else(|| {
            let message = format!("expected a number from 1 to {PARALLELISM_MAX}");
            SpecError::new(&["settings", PARALLELISM.key], message)
        })
}

fn check(spec: &v1::ApplicationSpec, kind: v1::program::Kind) -> Result<(), SpecError> {
    if kind != v1::program::Kind::Jar && !spec.main_class.is_empty() {
        return Err(SpecError::new(&["main_class"], "applies only to a jar"));
    }
    for (group, properties) in &spec.properties {
        let mut values = properties.values.iter();
        if let Some((key, _)) = values.find(|(_, value)| value.contains(REFERENCE_START)) {
            let message = "secret references are not supported in Flink programs, because main() \
                           would store the value in the job's plan; let the program or its \
                           connector read the secret when the job runs";
            return Err(SpecError::new(&["properties", group, key], message));
        }
    }
    Ok(())
}
