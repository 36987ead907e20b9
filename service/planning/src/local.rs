//! Plans an application without a service, to run, preview or test it. [`Target::Local`] says what differs.

use weir_common::config::Config;
use weir_common::problem::ErrorCode;
use weir_common::settings::RESTORE_PATH;
use weir_connectors_api::ConnectorRegistry;
use weir_job::Job;
use weir_proto::v1;
use weir_sql::PlannedScript;

use crate::context::SqlPlanner;
use crate::error::{Error, Result};
use crate::script::Script;
use crate::settings::program::with_fields;
use crate::settings::{Code, Options, Settings, Target, remove_directories};
use crate::state::State;
use crate::storage::Storage;

#[derive(Clone, Copy)]
pub struct Local<'a> {
    /// Its `settings` may name a snapshot to restore.
    pub spec: &'a v1::ApplicationSpec,
    pub config: &'a Config,
    pub connectors: ConnectorRegistry,
    pub storage: &'a dyn Storage,
}

/// A native script with its functions.
pub struct LocalScript<'a> {
    pub text: String,
    pub python: v1::PythonBundle,
    pub planner: &'a dyn SqlPlanner,
}

impl<'a> Local<'a> {
    /// A job without a checkpoint directory, and with the warnings of its plan.
    pub async fn plan(self, script: &LocalScript<'_>) -> Result<v1::JobGraph> {
        let state = self.state().await;
        let script = self.script(script, state.as_ref().and_then(State::key_groups));
        let plan = script.plan_for(state.as_ref()).await?;
        let mut graph = Job::try_from(plan.graph)?.into_graph();
        graph.warnings = plan.warnings;
        remove_directories(&mut graph);
        Ok(graph)
    }

    /// For tests and previews, whose script may end with a query.
    pub async fn plan_for_trial(self, script: &LocalScript<'_>) -> Result<PlannedScript> {
        let mut planned = self.script(script, None).plan_for_trial().await?;
        // A restore could claim the savepoint, and delete it.
        if planned.graph.options.contains_key(RESTORE_PATH.key) {
            let message =
                format!("tests and previews start without state; remove '{RESTORE_PATH}'");
            return Err(Error::failed(ErrorCode::Invalid, message));
        }
        remove_directories(&mut planned.graph);
        Ok(planned)
    }

    /// The settings of code that runs on Flink's operators.
    pub fn program_settings(self) -> Result<Options> {
        Ok(self.settings(None).resolve(Code::Program)?)
    }

    /// Gives such code the fields and the settings of the application.
    pub fn program(self, code: v1::Program) -> Result<v1::Program> {
        Ok(with_fields(code, self.spec, self.program_settings()?))
    }

    /// `None` also if the snapshot cannot be read, which the submission reports.
    async fn state(self) -> Option<State> {
        let path = RESTORE_PATH.text(&self.spec.settings)?;
        let origin = format!("savepoint {path}");
        let state = State::read(self.storage, path, origin, self.connectors);
        state.await.ok()
    }

    fn script<'s>(self, script: &'s LocalScript<'_>, key_groups: Option<u32>) -> Script<'s>
    where
        'a: 's,
    {
        Script {
            text: &script.text,
            python: &script.python,
            planner: script.planner,
            settings: self.settings(key_groups),
        }
    }

    fn settings(self, key_groups: Option<u32>) -> Settings<'a> {
        Settings {
            target: Target::Local,
            connectors: self.connectors,
            spec: self.spec,
            job_defaults: &self.config.job_defaults,
            key_groups,
            batch_plan: v1::BatchPlan::Final,
            parallelism: self.spec.parallelism,
        }
    }
}
