//! Plans a SQL script with Weir's planner.

use weir_job::artifacts;
use weir_proto::v1;
use weir_sql::hosting::{HostedScript, needs_flink};
use weir_sql::{Environment, PlannedScript, Properties, SessionDefaults};
use weir_upgrade::EARLIER_BATCH_PLANS;

use crate::context::{Candidate, SqlPlanner, run_planner};
use crate::error::Result;
use crate::files::Artifacts;
use crate::settings::{Code, Plan, Settings, Target};
use crate::state::State;

/// A script with all inputs of its plan.
#[derive(Clone, Copy)]
pub struct Script<'a> {
    pub text: &'a str,
    pub python: &'a v1::PythonBundle,
    pub planner: &'a dyn SqlPlanner,
    pub settings: Settings<'a>,
}

type Planner<T> = fn(&str, SessionDefaults, &Properties, Environment) -> weir_sql::Result<T>;

impl Script<'_> {
    pub async fn plan(self) -> Result<Plan> {
        let (graph, entries) = self.plan_with(weir_sql::plan_application).await?;
        Ok(Plan {
            shared: Some(v1::SharedDefinitions { entries }),
            ..self.settings.complete(graph)?
        })
    }

    /// A batch job, or one with a subquery, gets the operators whose state it starts from.
    pub async fn plan_for(mut self, state: Option<&State>) -> Result<Plan> {
        let mut plan = self.plan().await?;
        for batch_plan in EARLIER_BATCH_PLANS {
            if state.is_some_and(|state| state.needs_earlier_batch_plan(&plan.graph)) {
                self.settings.batch_plan = batch_plan;
                plan = self.plan().await?;
            }
        }
        Ok(plan)
    }

    /// The plan as a version stores it: without the content of its files.
    pub async fn plan_detached(self, state: Option<&State>) -> Result<(Plan, Artifacts)> {
        let mut plan = self.plan_for(state).await?;
        let mut artifacts = Artifacts::default();
        artifacts.files.extend(artifacts::detach(&mut plan.graph)?);
        artifacts.files.push(self.text.to_owned().into());
        Ok((plan, artifacts))
    }

    /// For tests and previews, whose script may end with a query.
    pub async fn plan_for_trial(self) -> Result<PlannedScript> {
        let (mut planned, _) = self.plan_with(weir_sql::plan_application_or_query).await?;
        artifacts::verify(&mut planned.graph)?;
        if let Some(environment) = &mut planned.graph.java {
            self.planner.provide_jars(environment).await?;
        }
        Ok(planned)
    }

    /// `None` if Weir's planner handles the script.
    pub async fn hosting(self, has_hosted_state: bool) -> Result<Option<HostedScript>> {
        let (text, python) = (self.text.to_owned(), self.python.clone());
        let defaults = unchecked_defaults(self.settings);
        let properties = properties(self.settings.spec);
        let detect = move |mut environment: Environment| {
            (environment.python, environment.has_hosted_state) = (python, has_hosted_state);
            needs_flink(&text, &defaults, Some(&properties), &environment)
        };
        run_planner(self.planner, &self.settings.spec.profile, detect).await
    }

    pub fn with_parallelism(mut self, parallelism: u32) -> Self {
        self.settings.parallelism = parallelism;
        self
    }

    /// Also returns the entries of the shared catalog that the script uses.
    async fn plan_with<T: Send + 'static>(
        self,
        planner: Planner<T>,
    ) -> Result<(T, Vec<v1::CatalogEntry>)> {
        let mut defaults = SessionDefaults::new(self.settings.connectors);
        defaults.options = self.settings.resolve(Code::Script)?;
        let (text, python) = (self.text.to_owned(), self.python.clone());
        let properties = properties(self.settings.spec);
        let batch_plan = self.settings.batch_plan;
        let plan = move |mut environment: Environment| {
            (environment.python, environment.batch_plan) = (python, batch_plan);
            let catalog = environment.catalog.clone();
            let planned = planner(&text, defaults, &properties, environment)?;
            Ok((planned, catalog.used()))
        };
        run_planner(self.planner, &self.settings.spec.profile, plan).await
    }
}

/// `key_groups` are those of the state to restore.
pub fn settings_of(candidate: Candidate<'_>, key_groups: Option<u32>) -> Settings<'_> {
    Settings {
        target: Target::Service,
        connectors: candidate.context.connectors,
        spec: candidate.spec,
        job_defaults: &candidate.context.config.job_defaults,
        key_groups,
        batch_plan: v1::BatchPlan::Final,
        parallelism: candidate.spec.parallelism,
    }
}

/// For examining a script that may turn out to be hosted, so that its settings cannot be validated yet.
pub fn unchecked_defaults(settings: Settings<'_>) -> SessionDefaults {
    let mut defaults = SessionDefaults::new(settings.connectors);
    defaults.options.clone_from(settings.job_defaults);
    defaults.options.extend(settings.spec.settings.clone());
    defaults
}

/// The runtime properties that a script can refer to.
pub fn properties(spec: &v1::ApplicationSpec) -> Properties {
    let groups = spec.properties.iter();
    groups
        .map(|(name, group)| (name.clone(), group.values.clone()))
        .collect()
}
