//! The local paths that jobs may name.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::said::{Said, said};
use weir_tests::service::{Service, ServiceOptions};

fn table(path: &Path) -> String {
    format!(
        "CREATE TEMPORARY TABLE t (line STRING) WITH ('connector' = 'filesystem', 'format' = 'raw', 'path' = '{}');",
        path.display()
    )
}

fn sql(cluster: &Cluster, script: &str) -> Said {
    said(
        cluster
            .command("sql")
            .args(["--format", "csv", "-e", script]),
    )
}

fn read(cluster: &Cluster, path: &Path) -> Said {
    sql(cluster, &format!("{} SELECT * FROM t", table(path)))
}

fn list(paths: &[&Path]) -> String {
    format!("{paths:?}")
}

#[test]
fn data_directories_and_secrets_are_private_by_default() {
    let root = tempfile::tempdir().unwrap();
    let at = |name: &str| root.path().join(name);
    fs::create_dir(at("secrets")).unwrap();
    let data = |role: &str| (format!("{role}.data_dir"), at(role).display().to_string());
    // Neither process is told about the directories of the other.
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        job_manager_conf: vec![data("jobmanager")],
        task_manager_conf: vec![
            data("taskmanager"),
            ("secrets.directories".to_owned(), list(&[&at("secrets")])),
        ],
        ..ClusterOptions::default()
    })
    .unwrap();
    fs::write(at("input"), "beside").unwrap();
    for name in ["jobmanager", "taskmanager", "secrets"] {
        let file = at(name).join("scratch");
        fs::write(&file, "private").unwrap();
        symlink(&file, at(&format!("link-to-{name}"))).unwrap();
        read(&cluster, &file).refuses(&["option 'path'", "is not allowed"]);
    }
    read(&cluster, &at("link-to-jobmanager")).refuses(&["data directory"]);
    assert_eq!(read(&cluster, root.path()).fine(), "line\nbeside\n");

    let overwrite = "SET 'execution.runtime-mode' = 'batch'; INSERT OVERWRITE t VALUES ('new')";
    fs::create_dir(at("table")).unwrap();
    symlink(at("secrets/scratch"), at("table/link")).unwrap();
    let script = format!("{} {overwrite}", table(&at("table")));
    sql(&cluster, &script).refuses(&["INSERT OVERWRITE", "is not allowed"]);
    for name in ["jobmanager", "taskmanager", "secrets"] {
        fs::remove_file(at(&format!("link-to-{name}"))).unwrap();
    }
    let script = format!("{} {overwrite}", table(root.path()));
    sql(&cluster, &script).refuses(&["INSERT OVERWRITE", "is not allowed"]);
    for role in ["jobmanager", "taskmanager"] {
        assert!(at(role).join("scratch").exists());
        assert_eq!(
            fs::metadata(at(role)).unwrap().permissions().mode() & 0o777,
            0o700
        );
    }
}

#[test]
fn a_link_does_not_lead_out_of_the_allowed_directories() {
    let mut service = Service::stopped(ServiceOptions::default()).unwrap();
    service.write("in/a", "inside");
    let outside = service.write("out/a", "outside");
    let allowed = (
        "local_paths.allowed".to_owned(),
        list(&[&service.path("in")]),
    );
    service.options.conf.push(allowed);
    service.restart().unwrap();
    let query = format!("{} SELECT * FROM t", table(&service.path("in")));
    let read = || service.weir(&["sql", "--format", "csv", "-e", &query]);
    assert_eq!(read().fine(), "line\ninside\n");
    // Only the task manager lists the directory.
    symlink(&outside, service.path("in/link")).unwrap();
    read().refuses(&["is not allowed", "local_paths.allowed"]);
}
