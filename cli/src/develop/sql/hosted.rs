//! SQL scripts that cannot run natively. They are Flink programs with a built-in main class.

mod output;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use weir_common::config::Config;
use weir_common::problem::Problem;
use weir_common::settings::PROFILE;
use weir_connectors::CONNECTORS;
use weir_jvm::Exported;
use weir_proto::v1::{self, program::Kind};
use weir_session::Cluster;
use weir_sql::hosting::{
    HostedScript, Jar, deciding_snapshot, needs_flink, script_jars, script_setting,
};
use weir_sql::{Environment, Properties, SessionDefaults};

use crate::args::{SqlCommand, key_values};
use crate::client::embedded::EmbeddedCluster;
use crate::code::files::Files;
use crate::code::java::{Resolver, check_jar, locate};
use crate::code::program::{self, LocalProgram, RunOptions};
use crate::output::terminal::notice;
use crate::process::Interrupts;
use output::Output;

/// A script that runs on Flink's planner.
pub struct Hosted {
    pub program: LocalProgram,
    /// Says why it is not native.
    pub warning: String,
}

/// Where a script is to run, which tells how to learn whether its state is hosted.
#[derive(Clone, Copy)]
pub enum Venue<'a> {
    /// This process, which can read the state.
    Local(&'a Config),
    /// It has the shared catalog, and may be alone in having access to the state.
    Cluster(&'a Cluster),
    /// Likewise, but the statements run one by one, so the script cannot start again after a refusal.
    Session(&'a Config, &'a Cluster),
    /// A cluster whose refusal [`asks_for_hosting`].
    ClusterWithHostedState,
}

/// A whole script, with what it is planned with.
pub struct Script {
    pub text: String,
    /// Relative jars are looked up beside them.
    pub files: Vec<PathBuf>,
    pub defaults: SessionDefaults,
    pub properties: Option<Properties>,
    /// Those of the defaults that a hosted script takes along.
    settings: BTreeMap<String, String>,
}

impl Script {
    pub fn new(
        text: String,
        files: Vec<PathBuf>,
        settings: BTreeMap<String, String>,
        properties: Option<Properties>,
    ) -> Self {
        let mut defaults = SessionDefaults::new(CONNECTORS);
        defaults.options.clone_from(&settings);
        Self {
            text,
            files,
            defaults,
            properties,
            settings,
        }
    }

    /// For a command with `--set` flags.
    pub fn of_command(
        config: &Config,
        text: String,
        files: Vec<PathBuf>,
        flags: &[String],
    ) -> anyhow::Result<Self> {
        let flags = key_values("--set", flags)?.into_iter().collect();
        let mut script = Self::new(text, files, flags, None);
        // A program gets the job defaults when it starts, below --parallelism.
        let job_defaults = config.job_defaults.clone().into_iter();
        script.defaults.options = job_defaults.chain(script.settings.clone()).collect();
        Ok(script)
    }

    /// Empty for a script that cannot be read, which the job manager reports.
    pub fn jars(&self) -> Vec<Jar> {
        script_jars(&self.text, &self.defaults, self.properties.as_ref()).unwrap_or_default()
    }

    /// `None` if the script is native. Without `java`, one that needs Java is hosted.
    pub async fn hosted(
        &self,
        venue: Venue<'_>,
        java: Option<&Arc<Resolver>>,
    ) -> anyhow::Result<Option<Hosted>> {
        let Some(hosted) = self.detect(venue, java).await? else {
            return Ok(None);
        };
        Ok(Some(Hosted {
            program: self.program(&hosted.jars)?,
            warning: hosted.warning(),
        }))
    }

    /// Like [`Self::hosted`], without loading the jars.
    pub async fn detect(
        &self,
        venue: Venue<'_>,
        java: Option<&Arc<Resolver>>,
    ) -> anyhow::Result<Option<HostedScript>> {
        let (text, defaults, properties) = (&self.text, &self.defaults, self.properties.as_ref());
        let mut environment = Environment::default();
        if let Some(java) = java {
            java.set_profile(&script_setting(text, defaults, PROFILE.key).unwrap_or_default());
            environment.java = Some(java.clone());
        }
        let can_be_hosted =
            || needs_flink(text, defaults, properties, &Environment::default()).is_ok();
        let cluster = match venue {
            Venue::Local(config) => {
                environment.has_hosted_state = self.has_hosted_state(config).await == Some(true);
                None
            }
            Venue::Session(config, cluster) => {
                match self.has_hosted_state(config).await {
                    Some(is_hosted) => environment.has_hosted_state = is_hosted,
                    // It may be from a release that hosted every script with Java code.
                    None if can_be_hosted() => environment.java = None,
                    None => {}
                }
                Some(cluster)
            }
            Venue::Cluster(cluster) => Some(cluster),
            Venue::ClusterWithHostedState => {
                environment.has_hosted_state = true;
                None
            }
        };
        let found = weir_session::hosted::detect(text, defaults, properties, cluster, environment);
        Ok(found.await.map_err(Problem::from)?)
    }

    /// The script as a program with these jars.
    pub fn program(&self, jars: &[Jar]) -> anyhow::Result<LocalProgram> {
        let mut files = Files::default();
        let mut artifacts = Vec::new();
        for jar in jars {
            let found = self.locate(jar).and_then(|path| files.add(path));
            let place = jar.line.map(|line| format!("line {line}: "));
            let place = place.unwrap_or_default();
            artifacts
                .push(found.with_context(|| format!("{place}cannot load the jar '{}'", jar.path))?);
        }
        let name = self.files.first().and_then(|file| file.file_name());
        let name = name.map_or("script.sql".into(), |name| name.to_string_lossy());
        let program = v1::Program {
            code: Some(files.add_content(&name, self.text.as_bytes())?),
            kind: Kind::Sql.into(),
            jars: artifacts,
            settings: self.settings.clone(),
            ..Default::default()
        };
        Ok(LocalProgram { program, files })
    }

    pub fn locate(&self, jar: &Jar) -> anyhow::Result<PathBuf> {
        let path = locate(&jar.path, &self.files)?;
        check_jar(&path)?;
        Ok(path)
    }

    /// `None` if this process cannot read the snapshot. A wrong path is reported when the job is submitted.
    async fn has_hosted_state(&self, config: &Config) -> Option<bool> {
        let properties = self.properties.as_ref();
        let Some(path) = deciding_snapshot(&self.text, &self.defaults, properties) else {
            return Some(false);
        };
        match weir_snapshot::locate(&path, &config.s3).await {
            Ok(located) => Some(weir_layout::hosted::is_hosted(&located.manifest)),
            Err(error) if error.is_flink_snapshot() => Some(true),
            Err(_) => None,
        }
    }
}

/// `weir sql` for a hosted script.
pub(super) async fn run(
    config: &Config,
    command: &SqlCommand,
    hosted: Hosted,
    client: Cluster,
    embedded: Option<&EmbeddedCluster>,
    mut interrupts: Interrupts,
) -> anyhow::Result<()> {
    let (mut local, warning) = (hosted.program, hosted.warning);
    if !command.quiet {
        notice(&format!("warning: {warning}"));
    }
    let output = Arc::new(Output::new(command.format, command.result, warning));
    let exported = Exported::endpoint(output.clone());
    local.program.arguments = vec![exported.handle().to_string()];
    local.program.flink_version = command.flink.clone().unwrap_or_default();
    let options = RunOptions {
        parallelism: command.parallelism,
        local_slots: embedded.map(|cluster| cluster.slots),
        wait: true,
        quiet: command.quiet,
        ..Default::default()
    };
    let result = program::run(config, local, client, options, &mut interrupts).await;
    output.take_error().map_or(result, Err)
}
