//! The runbook for a damaged backup.

use std::path::{Path, PathBuf};

use super::{erase, on_storage, recover};
use crate::service::backups::pipeline::Pipeline;

/// The entries of a directory whose names start with `prefix`, in numeric order.
fn entries(directory: &Path, prefix: &str) -> Vec<PathBuf> {
    let mut paths: Vec<_> = std::fs::read_dir(directory)
        .unwrap()
        .map(Result::unwrap)
        .filter(|entry| entry.file_name().to_str().unwrap().starts_with(prefix))
        .map(|entry| entry.path())
        .collect();
    paths.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
    paths
}

#[test]
#[ignore = "long: make test-full"]
fn an_earlier_backup_continues_from_the_newest_checkpoint() {
    let storage = tempfile::tempdir().unwrap();
    let (mut service, mut pipeline) = (on_storage(storage.path()), Pipeline::start());
    let script = format!(
        "SET 'execution.checkpointing.num-retained' = '10'; {}",
        pipeline.script("'a'")
    );
    service
        .deploy("app", &script, "checkpoints: {interval: 1s}")
        .fine();
    for _ in 0..3 {
        pipeline.wait_for_output("a");
    }
    erase(&mut service);
    let directory = &entries(storage.path(), "app-")[0];
    let backup = entries(&directory.join("backup"), "0").pop().unwrap();
    std::fs::write(&backup, "torn").unwrap();
    let job = &entries(&directory.join("checkpoints"), "")[0];
    let checkpoint = entries(job, "chk-")
        .into_iter()
        .rfind(|path| path.join("_metadata").exists())
        .unwrap();
    let cluster = &entries(&storage.path().join("_clusters"), "")[0];
    let cluster = cluster.file_name().unwrap().to_str().unwrap();

    service.restart().unwrap();
    service
        .weir(&["recover"])
        .refuses(&[backup.to_str().unwrap(), "A damaged backup"]);
    std::fs::remove_file(&backup).unwrap();
    assert_eq!(
        recover(&service, &["--from-cluster", cluster, "--no-start"]),
        ["app stay-stopped"]
    );
    service
        .app(&[
            "start",
            "app",
            "--from-savepoint",
            checkpoint.to_str().unwrap(),
        ])
        .fine();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}
