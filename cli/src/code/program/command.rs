//! `weir job run` for a Flink program.

use weir_common::config::Config;
use weir_common::settings::RESTORE_PATH;
use weir_session::Cluster;

use super::settings;
use super::{LocalProgram, RunOptions, load, run};
use crate::args::{OutputFormat, RunCommand, key_values};
use crate::client::connect;
use crate::client::embedded::EmbeddedCluster;
use crate::output::terminal::notice;
use crate::process::Interrupts;

/// The cluster starts before the program chooses its parallelism.
const LOCAL_SLOTS: u32 = 128;

/// Runs the jar, zip or Python file that the command names.
pub async fn run_file(config: &Config, command: RunCommand) -> anyhow::Result<()> {
    let mut local = load(&command.program, &command.file)?;
    let flags = key_values("--set", &command.settings)?;
    for warning in settings::misspelled(flags.iter().map(|(key, _)| key)) {
        notice(&format!("warning: --set: {warning}"));
    }
    local.program.settings = settings::merge(flags);
    run_loaded(config, command, local).await
}

/// Runs a program with the command's options, apart from `--set` and those that [`load`] reads.
pub async fn run_loaded(
    config: &Config,
    command: RunCommand,
    mut local: LocalProgram,
) -> anyhow::Result<()> {
    if let Some(path) = &command.from_savepoint {
        let settings = &mut local.program.settings;
        settings.insert(RESTORE_PATH.key.to_owned(), path.clone());
    }
    local.program.allow_non_restored_state = command.allow_non_restored_state;
    let wait = command.wait || command.local;
    let format = command.cluster.format;
    let mut options = RunOptions {
        local_slots: None,
        claim_mode: command.claim_mode(),
        parallelism: command.parallelism,
        name: command.name,
        request_id: command.request_id,
        wait,
        keep_on_interrupt: true,
        quiet: false,
        print_ids: (!wait || format == OutputFormat::Json).then_some(format),
    };
    let mut interrupts = Interrupts::catch()?;
    if !command.local {
        let client = connect(config, &command.cluster.jobmanager)?;
        return run(config, local, client, options, &mut interrupts).await;
    }
    let mut config = config.clone();
    let slots = LOCAL_SLOTS.max(config.taskmanager.slots);
    let slots = slots.max(options.parallelism.unwrap_or(1));
    let embedded = EmbeddedCluster::start(&mut config, slots).await?;
    options.local_slots = Some(embedded.slots);
    let client = Cluster::new(embedded.client.client.clone());
    let result = run(&config, local, client, options, &mut interrupts).await;
    embedded.shutdown().await;
    result
}
