//! A program whose `main()` is running, with the files that its jobs need.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use weir_common::config::Config;
use weir_flink::{Line, LineChoice, Package};
use weir_jvm::path_text;
use weir_proto::jvm::{JobDescription, Launch, ProgramReply};
use weir_proto::v1::{self, program::Kind};

use super::kinds::{self, Preparation};
use super::session::Session;
use super::settings::{self, Settings};
use super::{LocalProgram, graph};
use crate::code::files::{self, Files};
use crate::output::terminal::notice;

/// What happens to the jobs that `main()` builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// `execute()` returns when the job has ended.
    Attached,
    /// `execute()` returns when the job is submitted.
    Detached,
    /// The job is only described, so `execute()` does not return.
    Planning,
}

pub struct Launched {
    /// The name of the user's file.
    pub name: String,
    pub files: RefCell<Files>,
    pub config: Config,
    pub settings: Settings,
    /// Empty unless the program is planned as an application.
    pub native: v1::NativePlanning,
    /// What all jobs of the program have in common.
    template: v1::HostedJob,
    scratch: tempfile::TempDir,
}

impl Launched {
    pub async fn start(
        config: &Config,
        LocalProgram { program, files }: LocalProgram,
        mode: Mode,
    ) -> anyhow::Result<(Self, Session)> {
        let artifact = program.code.as_ref().context("the program has no code")?;
        let code = files.path(artifact)?;
        let jars = files.paths(&program.jars)?;
        let choice = choose_line(&program, code, &jars)?;
        if let Some(text) = &choice.notice {
            notice(text);
        }
        let runtime = crate::code::flink::prepare(&config.java, choice.line).await?;
        let scratch = files::temporary_directory("weir-program-")?;
        let entry = {
            let (config, program, line) = (config.clone(), program.clone(), choice.line);
            let (code, scratch) = (code.to_owned(), scratch.path().to_owned());
            tokio::task::spawn_blocking(move || {
                kinds::entry(&Preparation {
                    config: &config,
                    program: &program,
                    code: &code,
                    jars: &jars,
                    line,
                    scratch: &scratch,
                    single_job: mode == Mode::Planning,
                })
            })
        };
        let entry = entry.await??;
        let mut for_main = settings::for_main(&program, mode != Mode::Detached);
        for_main.extend(entry.settings);
        let launch = Launch {
            name: artifact.name.clone(),
            main_class: entry.main_class,
            arguments: entry.arguments,
            jar_paths: entry.jars.iter().map(path_text).collect(),
            python: entry.python,
            settings: for_main,
            properties: program.properties_json.clone(),
            scratch_path: path_text(scratch.path()),
            // A script's engine is already chosen.
            follows_tables: program.kind() != Kind::Sql,
            describes_all_tables: mode == Mode::Planning,
        };
        let launched = Self {
            name: artifact.name.clone(),
            config: config.clone(),
            settings: settings::merge(program.settings),
            native: program.native.unwrap_or_default(),
            template: v1::HostedJob {
                flink_version: choice.line.to_string(),
                properties_json: program.properties_json,
                python: entry.python,
                ..Default::default()
            },
            files: RefCell::new(files),
            scratch,
        };
        Ok((launched, Session::start(runtime, launch).await?))
    }

    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    pub fn flink_version(&self) -> &str {
        &self.template.flink_version
    }

    /// The files of the artifacts with these hashes.
    pub fn paths(&self, hashes: &[String]) -> anyhow::Result<Vec<String>> {
        let files = self.files.borrow();
        let path = |hash: &String| Ok(path_text(files.path(&files.artifact(hash)?)?));
        hashes.iter().map(path).collect()
    }

    /// Answers `ProgramRequest.artifact`.
    pub async fn register(&self, path: String) -> anyhow::Result<ProgramReply> {
        Ok(ProgramReply {
            sha256: self.add(path.into()).await?.sha256,
            ..Default::default()
        })
    }

    async fn add(&self, path: PathBuf) -> anyhow::Result<v1::Artifact> {
        // Other files may have been rewritten since an earlier job.
        let is_jar = matches!(
            path.extension().and_then(OsStr::to_str),
            Some("jar" | "zip")
        );
        if let Some(known) = self.files.borrow().find(&path).filter(|_| is_jar) {
            return Ok(known);
        }
        let file = path.clone();
        let artifact = tokio::task::spawn_blocking(move || files::describe(&file)).await??;
        self.files.borrow_mut().insert(&artifact, &path)?;
        Ok(artifact)
    }

    /// The hosted graph of a job, whose artifacts have no content.
    pub async fn graph(&self, job: &JobDescription, local: bool) -> anyhow::Result<v1::JobGraph> {
        let plan = self.add(PathBuf::from(&job.plan_path)).await?;
        let files = self.files.borrow();
        let artifacts = |hashes: &[String]| -> anyhow::Result<Vec<_>> {
            hashes.iter().map(|hash| files.artifact(hash)).collect()
        };
        let hosted = v1::HostedJob {
            plan: Some(plan),
            jars: artifacts(&job.jars)?,
            files: artifacts(&job.files)?,
            cdc_sources: job.cdc_sources.clone(),
            ..self.template.clone()
        };
        graph::build(job, hosted, &self.settings, local)
    }
}

/// The version that the code was built for counts, or else that of the first other jar that names one.
fn choose_line(program: &v1::Program, code: &Path, jars: &[PathBuf]) -> anyhow::Result<LineChoice> {
    let mut built_for = None;
    if program.kind() != Kind::Sql {
        let name = program.code.as_ref().map_or("", |code| &code.name);
        let file = std::fs::File::open(code).with_context(|| format!("cannot read {name}"))?;
        built_for = Package::inspect_reader(name, file)?.flink_version;
    }
    let version = |jar: &PathBuf| Package::inspect(jar).ok()?.flink_version;
    let built_for = built_for.or_else(|| jars.iter().find_map(version));
    Ok(Line::choose(&program.flink_version, built_for.as_deref())?)
}

/// All artifacts of a program's job.
pub fn artifacts(graph: &mut v1::JobGraph) -> impl Iterator<Item = &mut v1::Artifact> {
    let hosted = graph.hosted.iter_mut().flat_map(|job| {
        let jars = job.plan.iter_mut().chain(&mut job.jars);
        jars.chain(&mut job.files)
    });
    hosted.chain(graph.java.iter_mut().flat_map(|java| &mut java.jars))
}
