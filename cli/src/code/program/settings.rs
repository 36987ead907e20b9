//! The Flink configuration that a program starts with.

use std::collections::BTreeMap;

use weir_common::settings::{
    IGNORE_UNCLAIMED_STATE, PARALLELISM, RESTORE_PATH, SCHEDULER, SCHEDULER_MODE,
};
use weir_proto::v1;
use weir_sql::options::{current_key, misspelled_key};

pub type Settings = BTreeMap<String, String>;

/// Later entries win, also under an older name of the key. Unknown keys are kept for Flink and the program.
pub fn merge(entries: impl IntoIterator<Item = (String, String)>) -> Settings {
    let renamed = entries.into_iter().map(|(key, value)| {
        let current = current_key(&key).map(str::to_owned);
        (current.unwrap_or(key), value)
    });
    renamed.collect()
}

/// Warnings about keys that resemble one of Flink's. Any other unknown key may be the program's own.
pub fn misspelled<'a>(keys: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let errors = keys.into_iter().filter_map(|key| misspelled_key(key));
    errors.map(|error| error.to_string()).collect()
}

/// `attached`: `execute()` waits for the job.
pub fn for_main(program: &v1::Program, attached: bool) -> Settings {
    let mut settings = merge(program.settings.clone());
    settings
        .entry(PARALLELISM.key.to_owned())
        .or_insert_with(|| "1".to_owned());
    if !program.flink_savepoint.is_empty() {
        settings.insert(RESTORE_PATH.key.to_owned(), program.flink_savepoint.clone());
    }
    if program.allow_non_restored_state {
        settings.insert(IGNORE_UNCLAIMED_STATE.key.to_owned(), "true".to_owned());
    }
    // Weir does the scheduling. With Flink's default, a BATCH graph would have no parallelism.
    settings.remove(SCHEDULER_MODE.key);
    let attached = attached.to_string();
    let fixed = [
        (SCHEDULER.key, "Default"),
        ("execution.batch.adaptive.auto-parallelism.enabled", "false"),
        ("execution.attached", &attached),
    ];
    settings.extend(fixed.map(|(key, value)| (key.to_owned(), value.to_owned())));
    settings
}
