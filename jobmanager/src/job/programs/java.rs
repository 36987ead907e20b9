//! Gives the SQL planner a script's jars, and a task manager's answers about them.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::{Mutex, Semaphore};
use weir_access::Principal;
use weir_common::config::ProfileGrant;
use weir_common::ids::JobId;
use weir_common::problem::{ErrorCode, Problem};
use weir_planning::Error as PlanningError;
use weir_planning::context::{PlannerTask, RecordingPlanner, SqlPlanner};
use weir_planning::files::{StoredFiles, s3_path};
use weir_proto::v1;
use weir_sql::Environment;
use weir_sql::java::{JavaResolver, question_key};

use super::object::{Object, failed};
use super::planning::Planner;
use super::relay::{self, Request};
use super::uploads::Uploads;
use crate::cluster::members::Tenant;
use crate::job::Jobs;
use crate::job::planning::plan_in_background;
use crate::job::profile::Profile;
use crate::storage::files::copy_files;

/// On whose behalf a script is planned.
pub enum Requester<'a> {
    /// For a plain job. The profile is as the caller has named it.
    Caller {
        principal: &'a Principal,
        profile: &'a str,
    },
    /// Its right to the profile is already checked.
    Application {
        tenant: Tenant<'a>,
        uploads: &'a Result<Uploads, Problem>,
    },
}

/// The Java code of one script. Nothing is checked, read or started until the planner asks.
pub struct Java<'a> {
    jobs: &'a Arc<Jobs>,
    requester: Requester<'a>,
    earlier_answers: BTreeMap<String, v1::JavaAnswer>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// Has only the answers that the planner has asked for.
    bundle: v1::JavaBundle,
    files: StoredFiles,
    /// Where task managers read the jars, and the hashes that are there.
    staging: Option<Uploads>,
    staged: BTreeSet<String>,
}

impl<'a> Java<'a> {
    /// Jars that `files` lacks are looked for among the requester's uploads.
    pub fn new(
        jobs: &'a Arc<Jobs>,
        requester: Requester<'a>,
        mut bundle: v1::JavaBundle,
        files: StoredFiles,
    ) -> Self {
        let earlier_answers = std::mem::take(&mut bundle.answers);
        Self {
            jobs,
            requester,
            earlier_answers,
            known: Mutex::new(Known {
                bundle,
                files,
                ..Known::default()
            }),
        }
    }

    pub fn of_caller(
        jobs: &'a Arc<Jobs>,
        principal: &'a Principal,
        profile: &'a str,
        mut bundle: v1::JavaBundle,
    ) -> Self {
        bundle.answers.clear();
        // The same script runs on a cluster and locally.
        let profile = if jobs.env.is_embedded { "" } else { profile };
        Self::new(
            jobs,
            Requester::Caller { principal, profile },
            bundle,
            StoredFiles::default(),
        )
    }

    /// [`plan_in_background`] with a resolver. Its first failure ends the planning, so an outage cannot change a plan.
    pub async fn plan<T: Send + 'static>(
        &self,
        grant: &ProfileGrant,
        plan: impl FnOnce(Environment) -> weir_sql::Result<T> + Send + 'static,
    ) -> Result<T, PlanningError> {
        let (resolver, mut requests) = relay::channel();
        let plan = move |environment: Environment| {
            plan(Environment {
                java: Some(resolver),
                ..environment
            })
        };
        let mut planning = pin!(plan_in_background(self.jobs, grant, plan));
        loop {
            let request = tokio::select! {
                biased;
                planned = &mut planning => return Ok(planned?),
                Some(request) = requests.recv() => request,
            };
            Box::pin(self.serve(request)).await?;
        }
    }

    async fn serve(&self, request: Request) -> Result<(), PlanningError> {
        match request {
            Request::Jar(path, reply) => reply.send(self.jar(&path).await),
            Request::Question(question, reply) => reply.send(self.ask(*question).await),
        }
    }

    async fn jar(&self, path: &str) -> Result<v1::Artifact, PlanningError> {
        let mut known = self.known.lock().await;
        if let Some(jar) = known.bundle.jars.get(path) {
            return Ok(jar.clone());
        }
        let profile = self.profile()?;
        if s3_path(path).is_none() {
            let reason = format!(
                "the script needs the jar '{path}', which was not sent with it; name the jar by an s3:// URL"
            );
            return Err(match self.requester {
                Requester::Caller { .. } => failed(
                    ErrorCode::Invalid,
                    format!("{reason}, or submit it with `weir job run SCRIPT`"),
                ),
                Requester::Application { .. } => PlanningError::of_code(format!(
                    "{reason}, or deploy a local script with `weir app deploy`"
                )),
            });
        }
        let uploads = self.uploads()?;
        let object = Object::open(self.jobs, &profile, path, "").await?;
        let (jar, _) = object.upload(&uploads).await?;
        known.files.add(uploads.url(), &jar);
        known.bundle.jars.insert(path.to_owned(), jar.clone());
        Ok(jar)
    }

    pub async fn ask(
        &self,
        mut question: v1::JavaQuestion,
    ) -> Result<v1::JavaAnswer, PlanningError> {
        let mut known = self.known.lock().await;
        let environment = question.environment.get_or_insert_default();
        if environment.flink_version.is_empty() {
            environment
                .flink_version
                .clone_from(&known.bundle.flink_version);
        }
        let key = question_key(&question);
        let cached = known
            .bundle
            .answers
            .get(&key)
            .or(self.earlier_answers.get(&key))
            .cloned();
        let answer = match cached {
            Some(answer) => answer,
            None => self.ask_task_manager(&mut known, question).await?,
        };
        known.bundle.answers.insert(key, answer.clone());
        Ok(answer)
    }

    async fn ask_task_manager(
        &self,
        known: &mut Known,
        mut question: v1::JavaQuestion,
    ) -> Result<v1::JavaAnswer, PlanningError> {
        let (profile, owner) = (self.profile()?, JobId::random());
        self.stage(known, question.environment.get_or_insert_default())
            .await?;
        let tenant = match self.requester {
            Requester::Application { tenant, .. } => tenant,
            Requester::Caller { .. } => Tenant {
                owner: owner.as_str(),
                profile: &profile.name,
                is_dedicated: false,
            },
        };
        let jobs = self.jobs;
        let asked = Planner { jobs, tenant }.send("inspect the Java code", |request| {
            request.java = Some(question)
        });
        let undescribed = "the task manager has not described the Java code";
        (asked.await?.java).ok_or_else(|| failed(ErrorCode::Internal, undescribed))
    }

    /// Puts the jars where the profile's task managers can read them for a while, and sets the location.
    async fn stage(
        &self,
        known: &mut Known,
        environment: &mut v1::JavaEnvironment,
    ) -> Result<(), PlanningError> {
        environment.location.clear();
        if environment.jars.is_empty() {
            return Ok(());
        }
        let uploads = self.uploads()?;
        let fresh = uploads.for_task_managers(&self.profile()?)?;
        environment.location = known.staging.get_or_insert(fresh).url().to_owned();
        for jar in &mut environment.jars {
            if known.files.directory_of(jar).is_none() {
                uploads.take_all(vec![&mut *jar]).await?;
            }
            if !known.staged.contains(&jar.sha256) {
                let directory = known.files.directory_of(jar).unwrap_or(uploads.url());
                let file = StoredFiles::new(directory, std::iter::once(&*jar));
                copy_files(&self.jobs.env.s3, &file, &environment.location).await?;
                known.staged.insert(jar.sha256.clone());
            }
        }
        Ok(())
    }

    /// Fails unless the requester may run Java code in it.
    fn profile(&self) -> Result<Profile<'a>, Problem> {
        let profile = match self.requester {
            Requester::Application { tenant, .. } => {
                Profile::recorded(&self.jobs.storage, tenant.profile)?
            }
            Requester::Caller { principal, profile } => {
                let profile = Profile::named(&self.jobs.storage, profile)?;
                profile.check_caller(principal)?;
                profile
            }
        };
        profile.check_user_code()?;
        Ok(profile)
    }

    fn uploads(&self) -> Result<Uploads, Problem> {
        match self.requester {
            Requester::Application { uploads, .. } => uploads.clone(),
            Requester::Caller { principal, .. } => Ok(Uploads::of(&self.jobs.storage, principal)?),
        }
    }
}

#[async_trait]
impl SqlPlanner for Java<'_> {
    async fn run(&self, profile: &str, task: PlannerTask) -> weir_planning::Result<()> {
        self.plan(&ProfileGrant::single(profile), task).await
    }

    async fn provide_jars(
        &self,
        environment: &mut v1::JavaEnvironment,
    ) -> weir_planning::Result<()> {
        self.stage(&mut *self.known.lock().await, environment).await
    }
}

impl RecordingPlanner for Java<'_> {
    fn into_bundle(self: Box<Self>) -> (v1::JavaBundle, StoredFiles) {
        let Known {
            mut bundle, files, ..
        } = self.known.into_inner();
        // The cause of a mistake, such as a missing secret, can go away.
        bundle.answers.retain(|_, answer| {
            !matches!(answer.result, Some(v1::java_answer::Result::Mistake(_)))
        });
        if bundle.jars.is_empty() && bundle.answers.is_empty() {
            bundle = v1::JavaBundle::default();
        }
        (bundle, files)
    }
}

/// For a planner that runs elsewhere in this process. It is served until it is dropped or the leadership ends.
/// Each of its requests needs a permit of `waiting`.
pub fn java_resolver(
    jobs: &Arc<Jobs>,
    caller: Principal,
    profile: String,
    waiting: Arc<Semaphore>,
) -> Arc<dyn JavaResolver> {
    let (resolver, mut requests) = relay::channel();
    let owned = Arc::clone(jobs);
    jobs.term.spawn(async move {
        let java = Java::of_caller(&owned, &caller, &profile, v1::JavaBundle::default());
        while let Some(request) = requests.recv().await {
            let Ok(_permit) = waiting.try_acquire() else {
                request.refuse("too many statements are waiting for the inspection of their Java code; try again shortly");
                continue;
            };
            // The planner reports a failure.
            Box::pin(java.serve(request)).await.ok();
        }
    });
    resolver
}
