//! Plans an application without a service, to run, preview or test it.

pub mod preview;
pub mod run;
mod sample;
pub mod test;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use weir_application::spec::{
    CHECKPOINT_INTERVAL_SETTING, DEFAULT_CHECKPOINT_INTERVAL, PARALLELISM_SETTING, SpecExt,
    program_kind,
};
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_proto::v1;
use weir_session::Cluster;
use weir_session::preview::Preview;
use weir_sql::{Environment, Properties, SessionDefaults};

use super::args::Overrides;
use super::definition::{Definition, properties};
use super::notebook::Conversion;
use crate::embedded::EmbeddedCluster;
use crate::java::Resolver;
use crate::settings;
use crate::sql::hosted::{Hosted, Script, Venue};

type Planner<T> = fn(&str, SessionDefaults, &Properties, Environment) -> weir_sql::Result<T>;

struct LocalApplication {
    definition: Definition,
    spec: v1::ApplicationSpec,
    java: Arc<Resolver>,
}

/// An application's job, without its side effects.
struct LocalPreview {
    plan: Preview,
    /// Keeps the job's jars.
    _java: Arc<Resolver>,
}

impl LocalApplication {
    fn read(config: &Config, path: &Path, overrides: Overrides) -> anyhow::Result<Self> {
        let mut definition = Definition::read(config, path, overrides, Conversion::Read)?;
        if definition.is_script() {
            let name = definition
                .script_name()
                .unwrap_or_else(|_| "application".to_owned());
            definition.inherit(&v1::ApplicationSpec {
                name,
                ..Default::default()
            });
        }
        let spec = definition.spec()?;
        ensure!(
            !spec.code.starts_with("s3://"),
            "{}: the code is in S3; without a service, it must be a local file",
            path.display()
        );
        let java = Arc::new(Resolver::new(config, &spec.flink_version).beside(&definition.files()));
        Ok(Self {
            definition,
            spec,
            java,
        })
    }

    fn is_program(&self) -> bool {
        program_kind(&self.spec.code).is_some()
    }

    /// The field `settings`, and the fields that stand for settings.
    fn settings(&self) -> BTreeMap<String, String> {
        let mut settings = self.spec.settings.clone();
        if let Some(parallelism) = self.spec.initial_parallelism() {
            settings.insert(PARALLELISM_SETTING.to_owned(), parallelism.to_string());
        }
        let interval_ms = if self.spec.takes_periodic_checkpoints() {
            self.spec
                .checkpoint_interval()
                .map(|interval| interval.as_millis())
        } else {
            Some(0)
        };
        settings.extend(interval_ms.map(|millis| {
            (
                CHECKPOINT_INTERVAL_SETTING.to_owned(),
                format!("{millis} ms"),
            )
        }));
        settings
    }

    /// `None` if the script is native.
    async fn hosted(
        &self,
        config: &Config,
        savepoint: Option<&str>,
    ) -> anyhow::Result<Option<Hosted>> {
        let script = String::from_utf8(self.definition.code()?)?;
        let mut options = self.settings();
        options.extend(
            savepoint.map(|path| ("execution.state-recovery.path".to_owned(), path.to_owned())),
        );
        let (files, properties) = (self.definition.files(), properties(&self.spec));
        let files: Vec<&Path> = files.iter().map(AsRef::as_ref).collect();
        let script = Script::new(&script, &files, options, Some(&properties));
        let found = script.hosted(Venue::Local(config), Some(&self.java)).await;
        found.map_err(|error| self.definition.explain(error))
    }

    fn plan<T>(&self, config: &Config, planner: Planner<T>) -> anyhow::Result<T> {
        let own = self.settings();
        // Merging would drop a misspelled key.
        weir_sql::SessionOptions::with_defaults(&own).context("invalid 'settings'")?;
        let built_in = [
            ("pipeline.name".to_owned(), self.spec.name.clone()),
            (
                CHECKPOINT_INTERVAL_SETTING.to_owned(),
                format!("{} ms", DEFAULT_CHECKPOINT_INTERVAL.as_millis()),
            ),
        ];
        let mut inherited = settings::merged(built_in, config.job_defaults.clone());
        // These name the state of another job.
        inherited.retain(|key, _| !key.starts_with("execution.state-recovery."));
        let defaults = SessionDefaults {
            options: settings::merged(inherited, own),
            ..SessionDefaults::new(CONNECTORS)
        };
        let environment = Environment {
            python: self
                .definition
                .python(config, &self.spec)?
                .unwrap_or_default(),
            java: Some(self.java.clone()),
            ..Environment::default()
        };
        let script = String::from_utf8(self.definition.code()?)?;
        let graph = planner(&script, defaults, &properties(&self.spec), environment);
        graph.map_err(|error| self.definition.explain(error.into()))
    }
}

async fn plan_preview(
    config: &Config,
    path: &Path,
    overrides: Overrides,
) -> anyhow::Result<LocalPreview> {
    let application = LocalApplication::read(config, path, overrides)?;
    let path = path.display();
    ensure!(
        !application.is_program(),
        "{path}: tests and previews of Flink programs are not supported, because their tables \
         cannot be replaced; use `weir run --local`"
    );
    if let Some(Hosted { warning, .. }) = application.hosted(config, None).await? {
        bail!(
            "{path}: tests and previews are not supported, because {warning}; use `weir run --local`"
        );
    }
    let planned = application.plan(config, weir_sql::plan_application_or_query)?;
    let mut graph = planned.graph;
    // A restore could claim the savepoint, and delete it.
    ensure!(
        !graph.options.contains_key("execution.state-recovery.path"),
        "tests and previews start without state; remove 'execution.state-recovery.path'"
    );
    weir_trial::check_names(&graph)?;
    super::text::warn(&std::mem::take(&mut graph.warnings));
    if let Some(environment) = &mut graph.java {
        application.java.provide(environment).await?;
    }
    let mut preview = Preview::of(graph, CONNECTORS)?;
    for sink in &mut preview.sinks {
        sink.updating &= !planned.is_append_only_query;
    }
    Ok(LocalPreview {
        plan: preview,
        _java: application.java,
    })
}

/// Starts a cluster with room for `graph`, which runs with the user's rights.
async fn start_cluster(
    config: &Config,
    graph: &v1::JobGraph,
) -> anyhow::Result<(EmbeddedCluster, Cluster)> {
    let mut config = config.clone();
    config.local_paths.allowed = None;
    // The plan has them already.
    config.job_defaults.clear();
    let slots = graph.vertices.iter().map(|vertex| vertex.parallelism).max();
    let started = EmbeddedCluster::start(&config, slots.unwrap_or(1)).await;
    let embedded = started.context("cannot start the embedded cluster")?;
    let client = embedded.connect(&mut config)?;
    Ok((embedded, client))
}
