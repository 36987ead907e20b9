//! Backups that are damaged, or older than the checkpoints beside them.

use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use weir_tests::eventually::eventually;
use weir_tests::service::{Service, TIMEOUT};

use super::{copy, erase, on_storage, recover};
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

fn load(service: &Service) -> Pipeline {
    let pipeline = Pipeline::start();
    service
        .deploy(
            "app",
            &pipeline.script("'a'"),
            "checkpoints: {interval: 1s}",
        )
        .fine();
    pipeline.wait_for_output("a");
    pipeline
}

/// Stops the input and the cluster, at a moment when the newest checkpoint is marked as committed.
fn erase_after_commit(service: &mut Service, pipeline: &mut Pipeline, directory: &Path) {
    pipeline.assert_exact();
    let job = &entries(&directory.join("checkpoints"), "")[0];
    let newest = || {
        let mut checkpoints = entries(job, "chk-").into_iter();
        checkpoints.rfind(|path| path.join("_metadata").exists())
    };
    let is_committed = || newest().is_some_and(|path| path.join("_committed").exists());
    let server = service.process();
    eventually("the newest checkpoint is committed", TIMEOUT, || {
        // The next checkpoint replaces this one before it has a marker of its own, so the job
        // manager must stand still from the check until the kill.
        is_committed().then_some(())?;
        server.signal(Signal::SIGSTOP);
        let pid = Pid::from_raw(server.id() as i32);
        waitpid(pid, Some(WaitPidFlag::WUNTRACED)).unwrap();
        if is_committed() {
            return Some(());
        }
        server.signal(Signal::SIGCONT);
        None
    })
    .unwrap();
    // Dropping the process would first let it continue.
    server.kill_9();
    erase(service);
}

/// A repetition is committed with the first checkpoint of the recovered job, and so before a snapshot is complete.
fn assert_nothing_repeats(service: &Service, pipeline: &Pipeline) {
    let rows = pipeline.rows();
    for name in ["first", "second"] {
        service.app(&["snapshot", "app", name]).fine();
    }
    assert_eq!(pipeline.rows(), rows);
}

#[test]
#[ignore = "long: make test-full"]
fn a_damaged_backup_is_named_and_the_one_before_it_is_used() {
    let storage = tempfile::tempdir().unwrap();
    let mut service = on_storage(storage.path());
    let mut pipeline = load(&service);
    let directory = &entries(storage.path(), "app-")[0];
    erase_after_commit(&mut service, &mut pipeline, directory);
    let backup = entries(&directory.join("backup"), "0").pop().unwrap();
    std::fs::write(&backup, "torn").unwrap();
    let cluster = &entries(&storage.path().join("_clusters"), "")[0];
    let cluster = cluster.file_name().unwrap().to_str().unwrap();

    service.restart().unwrap();
    service
        .weir(&["cluster", "recover"])
        .refuses(&[backup.to_str().unwrap(), "A damaged backup"]);
    std::fs::remove_file(&backup).unwrap();
    assert_eq!(
        recover(&service, &["--from-cluster", cluster]),
        ["app resume"]
    );
    assert_nothing_repeats(&service, &pipeline);
}

#[test]
#[ignore = "long: make test-full"]
fn a_copy_with_an_earlier_backup_continues_from_its_newest_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second, early] = ["first", "second", "early"].map(|name| dir.path().join(name));
    let mut original = on_storage(&first);
    let mut pipeline = load(&original);
    let directory = &entries(&first, "app-")[0];
    original.process().signal(Signal::SIGSTOP);
    copy(&directory.join("backup"), &early);
    original.process().signal(Signal::SIGCONT);
    pipeline.wait_for_output("a");
    erase_after_commit(&mut original, &mut pipeline, directory);
    std::fs::remove_dir_all(directory.join("backup")).unwrap();
    std::fs::rename(&early, directory.join("backup")).unwrap();
    std::fs::rename(&first, &second).unwrap();

    let service = on_storage(&second);
    assert_eq!(recover(&service, &[]), ["app stay-stopped"]);
    service.app(&["start", "app"]).fine();
    assert_nothing_repeats(&service, &pipeline);
}
