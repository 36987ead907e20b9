//! Runs a program from its start to the end of its jobs.

use anyhow::{anyhow, bail};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use weir_common::config::Config;
use weir_common::settings::{JOB_NAME, PARALLELISM};
use weir_proto::jvm::ProgramReply;
use weir_proto::jvm::program_request::Kind as Request;
use weir_proto::v1::{JobState, program::Kind};

use super::cluster::{Cluster, RunOptions};
use super::launch::{Launched, Mode};
use super::session::{Call, Session};
use super::watch::headline;
use super::{LocalProgram, settings};
use crate::client::resume;
use crate::output::errors::Interrupted;
use crate::output::terminal::notice;
use crate::process::Interrupts;

/// Why the command stops answering the program.
enum End {
    /// `main()` has returned, and the jobs have ended if the command waits for them.
    Completed,
    Failed(anyhow::Error),
    Exited {
        caller: String,
    },
    Interrupted,
}

/// Calls the program's `main()`, and runs its jobs on the cluster.
pub async fn run(
    config: &Config,
    program: LocalProgram,
    client: weir_session::Cluster,
    options: RunOptions,
    interrupts: &mut Interrupts,
) -> anyhow::Result<()> {
    let expects_job = program.program.kind() != Kind::Sql;
    let started = start(config, program, &client, &options);
    let message = "interrupted before the program was started";
    let (launched, mut session) = interrupts.guard(message, started).await??;
    let cluster = Cluster::new(config, &launched, client, &options);
    let end = serve(&mut session, &cluster, interrupts).await;
    let concluded = conclude(end, &cluster, expects_job);
    interrupts.guard("interrupted", concluded).await?
}

async fn start(
    config: &Config,
    mut local: LocalProgram,
    client: &weir_session::Cluster,
    options: &RunOptions,
) -> anyhow::Result<(Launched, Session)> {
    let defaults = match options.local_slots {
        Some(_) => config.job_defaults.clone(),
        None => client.job_defaults().await?,
    };
    let flag = |count: u32| (PARALLELISM.key.to_owned(), count.to_string());
    let name = options.name.clone().map(|it| (JOB_NAME.key.to_owned(), it));
    let own = std::mem::take(&mut local.program.settings);
    let below = defaults.into_iter().chain(options.parallelism.map(flag));
    local.program.settings = settings::merge(below.chain(own).chain(name));
    let mode = if options.wait {
        Mode::Attached
    } else {
        Mode::Detached
    };
    Launched::start(config, local, mode).await
}

/// Answers the program's requests, which may come from several threads at once.
async fn serve(session: &mut Session, cluster: &Cluster<'_>, interrupts: &mut Interrupts) -> End {
    let mut answers = FuturesUnordered::new();
    let mut main_returned = false;
    let mut jobs_ended = std::pin::pin!(cluster.jobs.wait_for_all());
    let end = loop {
        let call = tokio::select! {
            call = session.next() => call,
            Some(()) = answers.next() => continue,
            ended = &mut jobs_ended, if main_returned => break ended.map_or_else(End::Failed, |()| End::Completed),
            () = interrupts.next() => break End::Interrupted,
        };
        let Call { request, replier } = match call {
            Ok(call) => call,
            Err(error) => break End::Failed(error),
        };
        let end = match request {
            Request::Failed(failure) => Some(End::Failed(anyhow!(failure))),
            Request::Returned(_) => (!cluster.options.wait).then_some(End::Completed),
            Request::Exit(caller) => Some(End::Exited { caller }),
            request => {
                answers.push(async move { replier.send(cluster.answer(request).await) });
                continue;
            }
        };
        replier.send(Ok(ProgramReply::default()));
        match end {
            Some(end) => break end,
            None => main_returned = true,
        }
    };
    if matches!(end, End::Interrupted | End::Exited { .. }) {
        // A failed call would make main() report an error that is only a consequence.
        std::mem::forget(answers);
    }
    end
}

async fn conclude(end: End, cluster: &Cluster<'_>, expects_job: bool) -> anyhow::Result<()> {
    let name = &cluster.program.name;
    let no_job = cluster.jobs.all().is_empty();
    match end {
        End::Completed if no_job && expects_job => {
            notice(&format!(
                "warning: {name} has ended without submitting a job; does it call execute()?"
            ));
            Ok(())
        }
        End::Completed => {
            report_caught_failures(cluster);
            Ok(())
        }
        End::Failed(error) => {
            release_jobs(cluster, cluster.local).await.ok();
            Err(error)
        }
        End::Exited { caller } if no_job => bail!(
            "{name} called System.exit() at {caller} before it submitted a job; check its \
             arguments, its runtime properties and its output"
        ),
        End::Exited { caller } => {
            if cluster.options.wait {
                if release_jobs(cluster, cluster.local).await? > 0 {
                    bail!(
                        "{name} called System.exit() at {caller} while a job was running; throw \
                         an exception or return instead"
                    );
                }
                cluster.jobs.wait_for_all().await?;
            }
            report_caught_failures(cluster);
            notice(&format!(
                "warning: {name} called System.exit() at {caller}, which sets the exit status"
            ));
            Ok(())
        }
        End::Interrupted => {
            let cancel = cluster.local || !cluster.options.keep_on_interrupt;
            let mut is_stopped = false;
            for job in cluster.jobs.running().await? {
                let directory = job.resume_directory.as_deref();
                is_stopped |= resume::stop(&cluster.jobs.client, &job.id, directory).await;
            }
            bail!(Interrupted(match release_jobs(cluster, cancel).await? {
                0 if is_stopped => "interrupted; the job was stopped",
                1 if cancel => "interrupted; the job was cancelled",
                2.. if cancel => "interrupted; the jobs were cancelled",
                _ => "interrupted",
            }))
        }
    }
}

/// As on Flink, a failure that `main()` has caught does not fail the command.
fn report_caught_failures(cluster: &Cluster<'_>) {
    for job in cluster.jobs.all().iter().filter(|_| !cluster.options.quiet) {
        if let Some(end) = &job.end
            && end.state() == JobState::Failed
        {
            let (label, cause) = (job.label(), headline(&end.error));
            notice(&format!(
                "warning: {label} failed, and the program has continued: {cause}"
            ));
        }
    }
}

/// Cancels the jobs that still run, or says that they keep running. Returns their number.
async fn release_jobs(cluster: &Cluster<'_>, cancel: bool) -> anyhow::Result<usize> {
    let running = cluster.jobs.running().await?;
    for job in &running {
        let (id, name, label) = (&job.id, &job.name, job.label());
        if !cancel {
            notice(&format!("Job {id} ({name}) keeps running on the cluster."));
        } else if let Err(error) = cluster.jobs.client.cancel(id).await {
            notice(&format!("warning: cannot cancel {label}: {error:#}"));
        }
    }
    Ok(running.len())
}
