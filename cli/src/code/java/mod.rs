//! Java code in native SQL that this process plans: finds the jars, answers the planner's questions, and gets the jars to the job.

mod jars;
mod remote;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use weir_common::config::Config;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1::{self, java_answer::Result as Answer};
use weir_session::{Cluster, LocalJars};
use weir_sql::SqlError;
use weir_sql::hosting::Jar;
use weir_sql::java::{JavaResolver, question_key};
use weir_taskmanager::java::Inspector;

use crate::code::files::Files;
use crate::code::flink::TerminalProgress;
use crate::output::errors::problem_of;
use crate::output::terminal::notice;
use crate::process::Interrupts;
use jars::Jars;
pub use jars::{check_jar, locate};
use remote::Remote;

/// It does nothing until the planner needs it.
#[derive(Debug)]
pub struct Resolver {
    /// Empty unless the user has chosen one.
    flink_version: String,
    scripts: Vec<PathBuf>,
    jvm: Jvm,
    is_interruptible: bool,
    runtime: Handle,
    profile: Mutex<String>,
    jars: Mutex<Jars>,
    answers: Mutex<HashMap<String, Known>>,
}

#[derive(Debug)]
enum Jvm {
    Local(Arc<Inspector>),
    Remote(Box<Remote>),
}

#[derive(Debug, Clone)]
struct Known {
    answer: v1::JavaAnswer,
    is_current: bool,
}

impl Resolver {
    pub fn new(config: &Config, flink_version: &str) -> Self {
        let inspector = Inspector::new(config).with_progress(Arc::new(TerminalProgress::default()));
        Self {
            flink_version: flink_version.to_owned(),
            scripts: Vec::new(),
            jvm: Jvm::Local(Arc::new(inspector)),
            is_interruptible: false,
            runtime: Handle::current(),
            profile: Mutex::default(),
            jars: Mutex::default(),
            answers: Mutex::default(),
        }
    }

    /// See [`locate`].
    pub fn beside(self, scripts: Vec<PathBuf>) -> Self {
        Self { scripts, ..self }
    }

    /// These files do not change, and are used in place.
    pub fn with_files(self, files: Files) -> Self {
        self.jars.lock().files = files;
        self
    }

    pub fn on_cluster(self, cluster: &Cluster) -> Self {
        let jvm = Jvm::Remote(Box::new(Remote::new(cluster)));
        Self { jvm, ..self }
    }

    /// For a command that catches signals, which it cannot see while it plans.
    pub fn interruptible(mut self) -> Self {
        self.is_interruptible = true;
        self
    }

    /// Chooses the task managers that answer on a cluster.
    pub fn set_profile(&self, profile: &str) {
        let previous = std::mem::replace(&mut *self.profile.lock(), profile.to_owned());
        if previous != profile {
            self.refresh();
        }
    }

    /// From now on, trusts only the answers that depend on nothing but the jars.
    pub fn refresh(&self) {
        for known in self.answers.lock().values_mut() {
            known.is_current = matches!(known.answer.result, Some(Answer::Signature(_)));
        }
    }

    /// Uploads the jars, or else sets a location that exists as long as this value.
    pub async fn provide(&self, environment: &mut v1::JavaEnvironment) -> anyhow::Result<()> {
        match &self.jvm {
            Jvm::Remote(remote) => remote.upload(&self.files(), &environment.jars).await?,
            Jvm::Local(_) => environment.location = self.jars.lock().location(&environment.jars)?,
        }
        Ok(())
    }

    /// Uploads the jars of a script that a job manager plans. Only that one knows whether it needs a jar that is left out.
    pub async fn bundle(&self, jars: &[Jar]) -> Option<v1::JavaBundle> {
        let Jvm::Remote(remote) = &self.jvm else {
            return None;
        };
        let mut bundle = v1::JavaBundle {
            flink_version: self.flink_version.clone(),
            ..Default::default()
        };
        for jar in jars {
            let Ok(artifact) = self.load(&jar.path) else {
                continue;
            };
            let jars = std::slice::from_ref(&artifact);
            match remote.upload(&self.files(), jars).await {
                Ok(()) => bundle.jars.extend([(jar.path.clone(), artifact)]),
                Err(error) => notice(&format!("warning: {error:#}")),
            }
        }
        // The digest of a request without Java must stay that of earlier releases.
        (bundle != v1::JavaBundle::default()).then_some(bundle)
    }

    fn files(&self) -> Files {
        self.jars.lock().files.clone()
    }

    fn load(&self, written: &str) -> anyhow::Result<v1::Artifact> {
        let loaded = locate(written, &self.scripts).and_then(|path| self.jars.lock().load(path));
        loaded.with_context(|| format!("cannot load the jar '{written}'"))
    }

    fn known(&self, question: &v1::JavaQuestion) -> Option<Known> {
        self.answers.lock().get(&question_key(question)).cloned()
    }

    async fn ask_jvm(&self, mut question: v1::JavaQuestion) -> anyhow::Result<v1::JavaAnswer> {
        let environment = question.environment.get_or_insert_default();
        if environment.flink_version.is_empty() {
            environment.flink_version.clone_from(&self.flink_version);
        }
        let files = self.files();
        match &self.jvm {
            Jvm::Remote(remote) => {
                let profile = self.profile.lock().clone();
                remote.ask(question, &files, profile).await
            }
            Jvm::Local(inspector) => {
                let paths = files.paths(&environment.jars)?;
                let inspector = Arc::clone(inspector);
                Ok(tokio::task::spawn_blocking(move || inspector.ask(&question, &paths)).await??)
            }
        }
    }

    async fn unless_interrupted<T>(
        &self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        if !self.is_interruptible {
            return work.await;
        }
        let message = "interrupted while waiting for a JVM";
        Interrupts::catch()?.guard(message, work).await?
    }
}

impl JavaResolver for Resolver {
    fn jar(&self, path: &str) -> weir_sql::Result<v1::Artifact> {
        self.load(path).map_err(|error| sql_error(&error))
    }

    fn ask(&self, question: &v1::JavaQuestion) -> weir_sql::Result<v1::JavaAnswer> {
        if let Some(known) = self.known(question).filter(|known| known.is_current) {
            return Ok(known.answer);
        }
        let asking = self.unless_interrupted(self.ask_jvm(question.clone()));
        let answer = tokio::task::block_in_place(|| self.runtime.block_on(asking));
        let answer = answer.map_err(|error| sql_error(&error))?;
        let known = Known {
            answer: answer.clone(),
            // A missing table may exist once an earlier job of the script has run.
            is_current: !matches!(answer.result, Some(Answer::Mistake(_))),
        };
        self.answers.lock().insert(question_key(question), known);
        Ok(answer)
    }
}

#[tonic::async_trait]
impl LocalJars for Resolver {
    async fn deliver(&self, environment: &mut v1::JavaEnvironment) -> Result<(), Problem> {
        let provided = self.provide(environment).await;
        provided.map_err(|error| sql_error(&error).into())
    }
}

/// Has only the earlier answers, because completion must not start a JVM.
#[derive(Debug)]
pub struct Recollection(pub Arc<Resolver>);

impl JavaResolver for Recollection {
    fn jar(&self, path: &str) -> weir_sql::Result<v1::Artifact> {
        self.0.jar(path)
    }

    fn ask(&self, question: &v1::JavaQuestion) -> weir_sql::Result<v1::JavaAnswer> {
        let answer = self.0.known(question).map(|known| known.answer);
        answer.ok_or_else(|| SqlError::new("no statement has used this Java code yet"))
    }
}

fn sql_error(error: &anyhow::Error) -> SqlError {
    let code = problem_of(error).map_or(ErrorCode::SqlInvalid, |problem| problem.code);
    SqlError::new(format!("{error:#}")).with_code(code)
}
