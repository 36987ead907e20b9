//! Refuses what a job may not use: by its profile, and by the paths that no job may use. Task
//! managers check paths again, because their files and configuration can differ.

use weir_common::config::{DEFAULT_PROFILE, ProfileConfig, ProfileGrant};
use weir_common::local_paths::{LocalPaths, is_within};
use weir_common::problem::{ErrorCode, Problem};
use weir_common::settings::PROFILE;
use weir_common::storage_layout;
use weir_connectors_api::LocalPath;
use weir_proto::v1;

use crate::storage::Storage;
use crate::storage::files::{self, StorageError};

/// The rules for one job.
pub struct Profile<'a> {
    storage: &'a Storage,
    /// Empty outside of all profiles.
    pub name: String,
    rules: Option<&'a ProfileConfig>,
    paths: LocalPaths,
}

impl<'a> Profile<'a> {
    /// For a new job. The name can be empty.
    pub fn named(storage: &'a Storage, name: &str) -> Result<Self, Problem> {
        Self::recorded(storage, storage.env.config.profiles.effective(name))
    }

    pub fn of_version(
        storage: &'a Storage,
        version: &v1::ApplicationVersion,
    ) -> Result<Self, Problem> {
        let name = version.spec.as_ref().map_or("", |spec| &spec.profile);
        Ok(Self::named(storage, name)?.limited_by(version))
    }

    /// Adds the limit of the version's author.
    pub fn limited_by(mut self, version: &v1::ApplicationVersion) -> Self {
        self.paths = self.paths.limited_to_applications(&version.author_prefixes);
        self
    }

    /// For a job in the log, which may have started before there were profiles.
    pub fn recorded(storage: &'a Storage, name: &str) -> Result<Self, Problem> {
        let rules = storage.env.config.profiles.get(name);
        let rules =
            rules.map_err(|error| Problem::new(ErrorCode::FailedPrecondition, error.to_string()));
        Ok(Self {
            storage,
            name: name.to_owned(),
            rules: rules.map_err(|problem| advised(name, problem))?,
            paths: LocalPaths::of_profile(&storage.env.config, name),
        })
    }

    pub fn grant(&self) -> ProfileGrant {
        ProfileGrant::single(&self.name)
    }

    /// The part of the applications' storage that its task managers can access.
    pub fn storage(&self) -> Result<String, StorageError> {
        Ok(storage_layout::of_profile(
            &files::root(self.storage)?,
            &self.name,
        ))
    }

    pub fn check_caller(&self, caller: &weir_access::Principal) -> Result<(), Problem> {
        caller
            .check_profile(&self.name)
            .map_err(|denial| advised(&self.name, denial.into()))
    }

    pub fn check_namespace(&self, namespace: &str) -> Result<(), Problem> {
        if self
            .rules
            .is_none_or(|rules| rules.allows_namespace(namespace))
        {
            return Ok(());
        }
        Err(self.refusal(
            &format!("is not granted to the namespace '{namespace}'"),
            "namespaces",
        ))
    }

    pub fn check_user_code(&self) -> Result<(), Problem> {
        if self.rules.is_none_or(|rules| rules.user_code) {
            return Ok(());
        }
        Err(self.refusal(
            "does not allow user code, such as jars, PyFlink programs and Python functions",
            "user_code",
        ))
    }

    /// The job manager reads code with its own credentials.
    pub fn check_code_location(&self, url: &str) -> Result<(), Problem> {
        let outside_storage = LocalPaths::new(&self.storage.env.config).check_s3(url);
        outside_storage.map_err(|error| invalid(format!("code: {error}")))?;
        let Some(rules) = self
            .rules
            .filter(|rules| !is_within(&rules.code_locations, url))
        else {
            return Ok(());
        };
        let listed = match rules.code_locations.as_slice() {
            [] => "it has none".to_owned(),
            locations => locations.join(", "),
        };
        Err(invalid(format!(
            "code: {url} is outside of the code locations of profile '{}' ({listed}); use one \
             of them, or ask the administrator to add this one",
            self.name
        )))
    }

    /// Checks the code, the size and the tables of a job.
    pub async fn check_graph(&self, graph: &v1::JobGraph) -> Result<(), Problem> {
        if graph.has_user_code() {
            self.check_user_code()?;
        }
        if let Some(named) = graph.options.get(PROFILE.key)
            && self.storage.env.config.profiles.effective(named) != self.name
        {
            return Err(invalid(format!(
                "'{PROFILE}' is '{named}', but an application selects its profile with the field 'profile'"
            )));
        }
        let slots = graph.widest_parallelism();
        if let Some((slots, quota)) = slots.zip(self.rules.and_then(|rules| rules.max_slots))
            && slots > quota
            && graph.adaptive.is_none()
        {
            return Err(self.refusal(
                &format!("has a quota of {quota} slots, and the job needs {slots}"),
                "max_slots",
            ));
        }
        let (graph, connectors) = (graph.clone(), self.storage.env.connectors);
        self.blocking(move |paths| {
            let tables = weir_sql::check_table_paths(&graph, connectors, paths);
            tables.map_err(|error| invalid(error.to_string()))
        })
        .await
    }

    /// Checks a directory for checkpoints or savepoints. An empty or malformed URL is left to the code that opens it.
    pub async fn check_directory(&self, subject: &'static str, url: &str) -> Result<(), Problem> {
        let path = LocalPath::Snapshot(url.to_owned());
        self.blocking(move |paths| {
            let checked = path.check(paths);
            checked.map_err(|error| invalid(format!("{subject}: {error}")))
        })
        .await
    }

    /// Checks a checkpoint or savepoint that is to be read.
    pub async fn check_snapshot(&self, url: &str) -> Result<(), Problem> {
        self.check_directory("savepoint", url).await?;
        let store =
            weir_snapshot::Store::open(weir_snapshot::locate::directory(url), &self.storage.env.s3);
        // The manifest of a checkpoint names files in the parent directory.
        match store
            .as_ref()
            .ok()
            .and_then(|store| store.url().rsplit_once('/'))
        {
            Some((parent, _)) if self.rules.is_some() => {
                self.check_directory("the savepoint's parent directory", parent)
                    .await
            }
            _ => Ok(()),
        }
    }

    fn refusal(&self, fact: &str, key: &str) -> Problem {
        let name = &self.name;
        Problem::new(
            ErrorCode::FailedPrecondition,
            format!(
                "profile '{name}' {fact}; choose another profile, or ask the administrator to change profiles.{name}.{key}"
            ),
        )
    }

    async fn blocking(
        &self,
        check: impl FnOnce(&LocalPaths) -> Result<(), Problem> + Send + 'static,
    ) -> Result<(), Problem> {
        let paths = self.paths.clone();
        let checked = self.storage.env.threads.run(move || check(&paths)).await;
        checked.map_err(|error| {
            Problem::new(
                ErrorCode::Internal,
                format!("the check of local paths failed: {error}"),
            )
        })?
    }
}

fn invalid(message: String) -> Problem {
    Problem::new(ErrorCode::Invalid, message)
}

/// Whoever is refused `default` has probably named no profile.
fn advised(profile: &str, problem: Problem) -> Problem {
    if profile != DEFAULT_PROFILE {
        return problem;
    }
    let advice = format!(
        "select a profile with an application's field 'profile', or a job's setting '{PROFILE}'"
    );
    problem.wrapped(|message| format!("{message}\n{advice}"))
}
