//! `weir plan-program`: runs a program's `main()` without running its job, and writes the job's graph.
//!
//! `main()` goes on after the submission until it ends or waits for the job, so that a second job is
//! refused instead of lost. A `main()` without a job is an error.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::ManuallyDrop;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use prost::Message;
use weir_common::config::Config;
use weir_common::settings::PLANNER;
use weir_proto::jvm::program_request::Kind as Request;
use weir_proto::jvm::{JobDescription, ProgramReply};
use weir_proto::v1::{self, program::Kind};

use super::LocalProgram;
use super::engine::{self, Engine};
use super::launch::{Launched, Mode, artifacts};
use super::load::kind_of_content;
use super::session::{Call, Replier, Session};
use crate::args::PlanProgramArgs;
use crate::code::files::{Files, temporary_directory, write};
use crate::output::errors;

/// For all artifacts that are returned inside the graph.
const INLINE_BYTES: u64 = 16 << 20;

/// How long `main()` may go on after its submission without ending or waiting for the job.
const SECOND_JOB_TIMEOUT: Duration = Duration::from_secs(20);

/// May return while `main()` is still running, so the caller has to end the process.
pub async fn plan(config: &Config, args: PlanProgramArgs) -> anyhow::Result<()> {
    std::fs::create_dir_all(&args.output)
        .with_context(|| format!("cannot create {}", args.output.display()))?;
    let planned = write_graph(config, &args).await;
    if let Err(error) = &planned {
        let message = errors::message(error);
        std::fs::write(args.output.join("error.txt"), message)?;
    }
    planned
}

async fn write_graph(config: &Config, args: &PlanProgramArgs) -> anyhow::Result<()> {
    let inputs = temporary_directory("weir-")?;
    let local = read_program(args, inputs.path())?;
    let given = local.program.code.iter().chain(&local.program.jars);
    let given: BTreeSet<_> = given.map(|artifact| artifact.sha256.clone()).collect();
    let flink_savepoint = local.program.flink_savepoint.clone();
    let (launched, mut session) = Launched::start(config, local, Mode::Planning).await?;
    let Some((job, replier)) = next_job(&mut session, &launched, &flink_savepoint, true).await?
    else {
        bail!(
            "{} has ended without submitting a job; an application must call execute(), \
             executeAsync() or executeSql() with an INSERT, and must not catch its exceptions",
            launched.name
        );
    };
    let mut graph = graph_of(&launched, &job).await?;
    let produced = artifacts(&mut graph);
    let produced = produced.filter(|artifact| !given.contains(&artifact.sha256));
    export(produced, &launched.files.borrow(), &args.output)?;
    replier.send(Ok(ProgramReply {
        job_id: uuid::Uuid::new_v4().simple().to_string(),
        ..Default::default()
    }));
    let second = next_job(&mut session, &launched, &flink_savepoint, false);
    if let Ok(second) = tokio::time::timeout(SECOND_JOB_TIMEOUT, second).await
        && let Some((second, replier)) = second?
    {
        std::mem::forget(replier);
        bail!(
            "{} submits a second job ('{}') after '{}', but an application has one job; combine \
             the INSERTs in a StatementSet, or call execute() once for all streams",
            launched.name,
            second.name,
            job.name
        );
    }
    write(&args.output.join("graph.pb"), graph.encode_to_vec())
}

async fn graph_of(launched: &Launched, job: &JobDescription) -> anyhow::Result<v1::JobGraph> {
    let warning = match engine::choose(launched, job, false).await? {
        Engine::Native(graph) => return Ok(*graph),
        Engine::Hosted { warning } => warning,
    };
    let mut graph = launched.graph(job, false).await?;
    graph.warnings.extend(warning);
    // Tells the job manager to plan again when the application drops its state.
    if job.table.as_ref().is_some_and(|table| table.requested) {
        graph
            .options
            .insert(PLANNER.key.to_owned(), "weir".to_owned());
    }
    Ok(graph)
}

/// `None` if `main()` ends, or needs the earlier job to run.
async fn next_job(
    session: &mut Session,
    launched: &Launched,
    flink_savepoint: &str,
    is_first: bool,
) -> anyhow::Result<Option<(JobDescription, Replier)>> {
    loop {
        let Call { request, replier } = session.next().await?;
        let reply = match request {
            Request::Artifact(path) => launched.register(path).await,
            Request::Explain(request) => Ok(engine::explain(launched, request).await),
            Request::Locate(path) => Ok(ProgramReply {
                written_by_flink: path == flink_savepoint,
                path,
                ..Default::default()
            }),
            Request::Status(_) => Ok(ProgramReply {
                state: v1::JobState::Running.into(),
                ..Default::default()
            }),
            Request::Submit(description) => return Ok(Some((description, replier))),
            last => {
                // Dropping it would make main() go on with an exception.
                let replier = ManuallyDrop::new(replier);
                return match last {
                    Request::Failed(failure) => bail!(failure),
                    Request::Exit(caller) => {
                        ManuallyDrop::into_inner(replier).send(Ok(ProgramReply::default()));
                        ensure!(
                            !is_first,
                            "{} called System.exit() at {caller} before it submitted a job; check \
                             its arguments, its runtime properties and its log",
                            launched.name
                        );
                        Ok(None)
                    }
                    _ => Ok(None),
                };
            }
        };
        replier.send(reply);
    }
}

fn read_program(args: &PlanProgramArgs, scratch: &Path) -> anyhow::Result<LocalProgram> {
    let bytes = std::fs::read(&args.program)
        .with_context(|| format!("cannot read {}", args.program.display()))?;
    let mut program = v1::Program::decode(&*bytes).context("the program cannot be decoded")?;
    let paths = BTreeMap::from_iter(args.artifacts.clone());
    let mut files = Files::default();
    for (index, artifact) in program.code.iter_mut().chain(&mut program.jars).enumerate() {
        let content = std::mem::take(&mut artifact.content);
        if let Some(path) = paths.get(&artifact.sha256) {
            files.insert(artifact, path)?;
        } else if content.len() as u64 == artifact.size_bytes {
            let path = scratch.join(format!("{index}.jar"));
            std::fs::write(&path, content)?;
            files.insert(artifact, &path)?;
        } else {
            let name = &artifact.name;
            bail!("the artifact {name} has no content and no --artifact");
        }
    }
    // For code in S3, the job manager has only the file name to go by.
    if let (Kind::Jar | Kind::Python, Some(code)) = (program.kind(), &program.code) {
        program.kind = kind_of_content(&code.name, files.path(code)?)?.into();
    }
    Ok(LocalProgram { program, files })
}

/// Puts small artifacts into the graph, and large ones beside it.
fn export<'a>(
    produced: impl Iterator<Item = &'a mut v1::Artifact>,
    files: &Files,
    output: &Path,
) -> anyhow::Result<()> {
    let mut room = INLINE_BYTES;
    for artifact in produced {
        let path = files.path(artifact)?;
        let failed = || format!("cannot copy {}", path.display());
        if artifact.size_bytes <= room {
            room -= artifact.size_bytes;
            artifact.content = std::fs::read(path).with_context(failed)?;
        } else {
            std::fs::copy(path, output.join(&artifact.sha256)).with_context(failed)?;
        }
    }
    Ok(())
}
