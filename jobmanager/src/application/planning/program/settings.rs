//! What an application gives to main(), and what it changes in the resulting graph. Pure.

use std::collections::BTreeMap;

use prost::Message as _;
use weir_application::spec::{
    CHECKPOINT_INTERVAL_SETTING as INTERVAL, DEFAULT_CHECKPOINT_INTERVAL,
    PARALLELISM_SETTING as PARALLELISM, SpecError, SpecExt as _, worker_fields,
};
use weir_common::limits::PARALLELISM_MAX;
use weir_common::secrets::REFERENCE_START;
use weir_job::artifacts::sha256;
use weir_job::hosted;
use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_sql::options::current_key;

use crate::application::planning::settings::{
    IGNORE_UNCLAIMED, MANAGED, NAME, Plan, RESTART_STRATEGY, RESTORE_PATH, STORAGE,
    checkpoint_fields, conflict, inherited, use_autoscaling,
};

/// Whose default parallelism counts if the program sets one too. Plans of release 0.1.0 lack it, and follow the application's.
const PRECEDENCE: &str = "parallelism.precedence";
const PROGRAM: &str = "program";
const APPLICATION: &str = "application";

pub struct ProgramSettings<'a> {
    spec: &'a v1::ApplicationSpec,
    /// Without the application's own parallelism.
    program: v1::Program,
    /// 0 if the application leaves it to the program and the cluster.
    parallelism: u32,
    /// For the plan. `None` keeps the rule of release 0.1.0.
    precedence: Option<&'a str>,
}

impl<'a> ProgramSettings<'a> {
    /// `earlier` is the application's latest plan.
    pub fn new(
        spec: &'a v1::ApplicationSpec,
        code: &v1::Program,
        job_defaults: &BTreeMap<String, String>,
        earlier: Option<&v1::JobGraph>,
    ) -> Result<Self, SpecError> {
        check(spec, code.kind())?;
        let mut settings = inherited(job_defaults);
        settings.insert(NAME.to_owned(), spec.name.clone());
        // As a plain job, a program with bounded sources would give up after a few restarts.
        settings.insert(RESTART_STRATEGY.to_owned(), "exponential-delay".to_owned());
        // Weir knows only some of Flink's keys, and passes the others on.
        for (key, value) in spec.settings.iter().filter(|(key, _)| *key != PARALLELISM) {
            settings.remove(current_key(key).unwrap_or(key));
            settings.insert(key.clone(), value.clone());
        }
        settings.retain(|key, _| !is_managed(key));
        settings.extend(checkpoint_fields(spec).map(|(key, value)| (key.to_owned(), value)));
        settings.extend(worker_fields(spec));
        let precedence = precedence(spec, code.kind(), earlier)?;
        if precedence == Some(PROGRAM) {
            settings.insert(PRECEDENCE.to_owned(), PROGRAM.to_owned());
        }
        let program = v1::Program {
            main_class: spec.main_class.clone(),
            arguments: spec.arguments.clone(),
            flink_version: spec.flink_version.clone(),
            properties_json: spec.properties_json(),
            settings,
            ..code.clone()
        };
        Ok(Self {
            spec,
            program,
            parallelism: own_parallelism(spec)?,
            precedence,
        })
    }

    /// The spec without its `settings`, except that their parallelism becomes the field.
    pub fn fields(&self) -> v1::ApplicationSpec {
        v1::ApplicationSpec {
            settings: BTreeMap::new(),
            parallelism: self.parallelism,
            ..self.spec.clone()
        }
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
        // The job still needs Flink's checkpointing for snapshots. Weir just triggers no periodic one.
        if !self.spec.takes_periodic_checkpoints() {
            let interval = format!("{} ms", DEFAULT_CHECKPOINT_INTERVAL.as_millis());
            program.settings.insert(INTERVAL.to_owned(), interval);
        }
        let default = program
            .settings
            .get(PARALLELISM)
            .and_then(|it| it.parse().ok());
        let parallelism = self.parallelism_for(default.unwrap_or(1));
        (program.settings).insert(PARALLELISM.to_owned(), parallelism.to_string());
        program
    }

    /// Whether the version's plan needs at most a rescale.
    pub fn can_reuse(&self, version: &v1::ApplicationVersion, plan: &v1::JobGraph) -> bool {
        let had_own = (version.spec.as_ref()).is_some_and(|it| own_parallelism(it) != Ok(0));
        // At another parallelism, Flink may split a chain that cannot be rescaled as a whole.
        let is_scalable = hosted::highest_parallelism(plan).is_some();
        version.program_sha256 == self.digest()
            && (self.parallelism > 0 || !had_own)
            && (is_scalable || self.parallelism_for(version.parallelism) == version.parallelism)
    }

    fn parallelism_for(&self, planned: u32) -> u32 {
        match (self.parallelism, self.spec.autoscaling_policy()) {
            (0, Some(policy)) => planned.max(policy.min).min(policy.max),
            (0, None) => planned,
            (chosen, _) => chosen,
        }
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
        graph.options.extend(worker_fields(self.spec));
        if let Some(job) = &mut graph.hosted {
            // Both are set whenever a job starts.
            job.location.clear();
            job.flink_savepoint = None;
        }
        let precedence = self.precedence.map(str::to_owned);
        (graph.options).extend(precedence.map(|value| (PRECEDENCE.to_owned(), value)));
        let mut warnings = std::mem::take(&mut graph.warnings);
        let ignored = self.spec.settings.keys().filter(|key| is_managed(key));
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
        let scalable = graph.vertices.iter().filter(|it| hosted::is_scalable(it));
        let planned = scalable.map(|it| it.parallelism).max();
        let widest = graph.vertices.iter().map(|it| it.parallelism).max();
        let parallelism = self.parallelism_for(planned.or(widest).unwrap_or(1));
        match planned {
            Some(planned) if planned != parallelism => {
                let rescaled = Rescale::whole(parallelism).applied(&graph);
                graph = rescaled.map_err(|refusal| SpecError::new(&["parallelism"], refusal))?;
                if !is_reused && self.parallelism > 0 {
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
        (graph.options).insert(PARALLELISM.to_owned(), parallelism.to_string());
        Ok(Plan {
            graph,
            parallelism,
            warnings,
        })
    }

    /// Returns a warning, if there is one.
    fn set_checkpoints(&self, checkpoint: &mut v1::CheckpointConfig) -> Option<String> {
        STORAGE.clone_into(&mut checkpoint.directory);
        STORAGE.clone_into(&mut checkpoint.savepoint_directory);
        if let Some(pause) = self.spec.checkpoint_min_pause() {
            checkpoint.min_pause_ms = pause.as_millis() as u64;
        }
        if !self.spec.takes_periodic_checkpoints() {
            checkpoint.interval_ms = 0;
            return None;
        }
        let (interval, reason) = match self.spec.checkpoint_interval() {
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
    if given.allow_non_restored_state && !given.settings.contains_key(IGNORE_UNCLAIMED) {
        graph.options.remove(IGNORE_UNCLAIMED);
    }
    let path = graph.options.remove(RESTORE_PATH);
    let own = path.as_deref().or(hosted::flink_savepoint(graph));
    match own.and_then(|path| conflict(RESTORE_PATH, path)) {
        Some(reason) if given.flink_savepoint.is_empty() => {
            let message = format!("the program sets '{RESTORE_PATH}', but {reason}");
            Err(SpecError { message, ..reason })
        }
        _ => Ok(()),
    }
}

fn is_managed(key: &str) -> bool {
    let key = current_key(key).unwrap_or(key);
    MANAGED.iter().any(|(managed, _)| *managed == key)
}

fn precedence<'a>(
    spec: &'a v1::ApplicationSpec,
    kind: v1::program::Kind,
    earlier: Option<&v1::JobGraph>,
) -> Result<Option<&'a str>, SpecError> {
    let is_released =
        |plan: &v1::JobGraph| plan.hosted.is_some() && !plan.options.contains_key(PRECEDENCE);
    Ok(match spec.settings.get(PRECEDENCE).map(String::as_str) {
        Some(chosen @ (PROGRAM | APPLICATION)) => Some(chosen),
        Some(_) => {
            let message = format!("expected '{PROGRAM}' or '{APPLICATION}'");
            return Err(SpecError::new(&["settings", PRECEDENCE], message));
        }
        None if earlier.is_some_and(is_released) => None,
        // As for a script that runs natively.
        None if kind == v1::program::Kind::Sql => Some(APPLICATION),
        None => Some(PROGRAM),
    })
}

/// From the field or the setting. 0 if the spec has neither.
fn own_parallelism(spec: &v1::ApplicationSpec) -> Result<u32, SpecError> {
    let Some(text) = spec.settings.get(PARALLELISM) else {
        return Ok(spec.parallelism);
    };
    let parsed = text.trim().parse().ok();
    parsed
        .filter(|it| (1..=PARALLELISM_MAX).contains(it))
        .ok_or_else(|| {
            let message = format!("expected a number from 1 to {PARALLELISM_MAX}");
            SpecError::new(&["settings", PARALLELISM], message)
        })
}

fn check(spec: &v1::ApplicationSpec, kind: v1::program::Kind) -> Result<(), SpecError> {
    if kind != v1::program::Kind::Jar && !spec.main_class.is_empty() {
        return Err(SpecError::new(&["main_class"], "applies only to a jar"));
    }
    for (key, value) in &spec.settings {
        if let Some(reason) = conflict(current_key(key).unwrap_or(key), value) {
            return Err(SpecError {
                remedy: reason.remedy,
                ..SpecError::new(&["settings", key], reason.message)
            });
        }
    }
    for (group, properties) in &spec.properties {
        let mut values = properties.values.iter();
        if let Some((key, _)) = values.find(|(_, it)| it.contains(REFERENCE_START)) {
            let message = "secret references are not supported in Flink programs, because main() \
                           would store the value in the job's plan; let the program or its \
                           connector read the secret when the job runs";
            return Err(SpecError::new(&["properties", group, key], message));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use weir_application::spec::ApplicationFile;

    use super::*;

    fn spec(fields: &str) -> v1::ApplicationSpec {
        let file = ApplicationFile::from_yaml(&format!("name: a\ncode: a.jar\n{fields}"));
        file.unwrap().to_spec().unwrap()
    }

    fn settings(spec: &v1::ApplicationSpec) -> Result<ProgramSettings<'_>, SpecError> {
        let code = v1::Program {
            kind: v1::program::Kind::Jar.into(),
            ..Default::default()
        };
        let defaults = [("state.checkpoints.dir".to_owned(), "/c".to_owned())].into();
        ProgramSettings::new(spec, &code, &defaults, None)
    }

    #[test]
    fn an_application_of_the_previous_release_keeps_its_parallelism_rule_until_it_is_changed() {
        let code = v1::Program {
            kind: v1::program::Kind::Jar.into(),
            ..Default::default()
        };
        let mut latest = graph();
        for (fields, follows_program) in [
            ("", false),
            ("description: new", false),
            ("settings: {parallelism.precedence: program}", true),
            ("settings: {parallelism.precedence: application}", false),
            ("", true),
        ] {
            let (spec, defaults) = (spec(fields), BTreeMap::new());
            let settings = ProgramSettings::new(&spec, &code, &defaults, Some(&latest)).unwrap();
            let given = settings.program().settings.remove(PRECEDENCE);
            assert_eq!(
                given.as_deref() == Some(PROGRAM),
                follows_program,
                "{fields}"
            );
            latest = settings.complete(graph(), false).unwrap().graph;
        }
        let error = settings(&spec("settings: {parallelism.precedence: job}")).err();
        assert_eq!(error.unwrap().field, ["settings", PRECEDENCE]);
    }

    fn graph() -> v1::JobGraph {
        weir_job::testing::program(&[v1::Partitioning::AllToAll])
    }

    #[test]
    fn main_runs_again_only_if_its_inputs_have_changed() {
        let first = spec("parallelism: 2");
        let version = v1::ApplicationVersion {
            program_sha256: settings(&first).unwrap().digest(),
            parallelism: 2,
            spec: Some(first),
            ..Default::default()
        };
        for (fields, is_reused) in [
            ("parallelism: 2\ndescription: new", true),
            ("parallelism: 3", true),
            ("settings: {parallelism.default: 3}", true),
            ("", false),
            ("parallelism: 2\narguments: [--fast]", false),
            ("parallelism: 2\nproperties: {in: {topic: t}}", false),
            (
                "parallelism: 2\nsettings: {pipeline.object-reuse: true}",
                false,
            ),
        ] {
            let reused = settings(&spec(fields))
                .unwrap()
                .can_reuse(&version, &graph());
            assert_eq!(reused, is_reused, "{fields}");
        }
        let mut fixed = graph();
        fixed
            .vertices
            .iter_mut()
            .for_each(|it| it.fixed_parallelism = true);
        assert!(
            !settings(&spec("parallelism: 3"))
                .unwrap()
                .can_reuse(&version, &fixed)
        );
    }

    #[test]
    fn the_applications_fields_take_precedence_over_the_program() {
        let spec = spec("parallelism: 3\ncheckpoints: {interval: 2s}\nsettings: {own.key: x}");
        let settings = settings(&spec).unwrap();
        let given = settings.program().settings;
        let given: Vec<_> = given
            .iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        let expected = [
            "execution.checkpointing.interval=2000 ms",
            "own.key=x",
            "parallelism.default=3",
            "parallelism.precedence=program",
            "pipeline.name=a",
            "restart-strategy.type=exponential-delay",
        ];
        assert_eq!(given, expected);
        let plan = settings.complete(graph(), false).unwrap();
        assert_eq!(
            (plan.graph.vertices[0].parallelism, plan.warnings.len()),
            (3, 2)
        );
        assert_eq!(plan.graph.checkpoint.unwrap().interval_ms, 2000);
    }

    #[test]
    fn a_version_keeps_no_savepoint_to_start_from() {
        let restoring = || v1::JobGraph {
            options: [RESTORE_PATH, IGNORE_UNCLAIMED]
                .map(|key| (key.into(), "true".into()))
                .into(),
            ..graph()
        };
        let error = remove_restore_options(&mut restoring(), &v1::Program::default()).unwrap_err();
        assert!(error.message.contains("--from-savepoint"), "{error}");
        let given = v1::Program {
            flink_savepoint: "/s".to_owned(),
            allow_non_restored_state: true,
            ..Default::default()
        };
        let mut graph = restoring();
        remove_restore_options(&mut graph, &given).unwrap();
        assert!(graph.options.is_empty());
    }

    #[test]
    fn a_secret_reference_is_refused_instead_of_passed_on_as_text() {
        let spec = spec("properties: {db: {password: '${secret:db}'}}");
        let error = settings(&spec).err().unwrap();
        assert_eq!(error.field, ["properties", "db", "password"]);
    }
}
