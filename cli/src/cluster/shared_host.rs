//! `taskmanager.shared_host`: several task managers on one host with the same configuration.

use std::fs::{File, TryLockError};
use std::path::Path;

use anyhow::Context;
use weir_common::config::Config;

const TASK_MANAGERS_MAX: u16 = 256;

/// Gives this process its own data directory and metrics port, until the returned lock is dropped.
pub fn claim(config: &mut Config) -> anyhow::Result<File> {
    let directory = &mut config.taskmanager.data_dir;
    let (number, lock) = lock_lowest_free(directory)
        .with_context(|| format!("cannot use taskmanager.data_dir {}", directory.display()))?;
    directory.push(number.to_string());
    if let Some(address) = &mut config.metrics_address
        && address.port() != 0
    {
        let port = address.port().checked_add(number);
        address.set_port(
            port.context("metrics_address: the port for this task manager exceeds 65535")?,
        );
    }
    Ok(lock)
}

/// The lowest number lets a restarted task manager find its predecessor's local copies.
fn lock_lowest_free(directory: &Path) -> anyhow::Result<(u16, File)> {
    weir_common::local_paths::create_data_directory(directory)?;
    for number in 1..=TASK_MANAGERS_MAX {
        let lock = File::create(directory.join(format!("{number}.lock")))?;
        match lock.try_lock() {
            Ok(()) => return Ok((number, lock)),
            Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
    }
    anyhow::bail!("{TASK_MANAGERS_MAX} task managers already use it")
}
