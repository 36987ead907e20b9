//! Deletions that would take another application's state.

use weir_tests::service::Service;

use super::backups::pipeline::Pipeline;

const FAST: &str = "checkpoints: {interval: 300ms}";

#[test]
#[ignore = "long: make test-full"]
fn state_that_another_application_starts_from_is_not_deleted() {
    let (pipeline, service) = (Pipeline::start(), Service::start().unwrap());
    service.deploy("a", &pipeline.script("'a'"), FAST).fine();
    pipeline.wait_for_output("a");
    service.app(&["stop", "a"]).fine();
    let snapshot = service.app_json_lines(&["snapshots", "a"]).remove(0);
    let (name, path) = (
        snapshot["name"].as_str().unwrap(),
        snapshot["path"].as_str().unwrap(),
    );
    let job = service.status("a")["job_id"].as_str().unwrap().to_owned();
    let base = format!(
        "{}/../../checkpoints/{job}",
        path.trim_start_matches("file://")
    );
    let entries = std::fs::read_dir(std::fs::canonicalize(base).unwrap())
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let checkpoint = entries
        .filter(|entry| entry.join("_metadata").exists())
        .max_by_key(|entry| (entry.as_os_str().len(), entry.clone()))
        .unwrap();
    for (borrower, state) in [("b", path), ("c", checkpoint.to_str().unwrap())] {
        service.write(
            "borrower.yaml",
            format!("name: {borrower}\ncode: a.sql\n{FAST}"),
        );
        service
            .app(&[
                "deploy",
                "borrower.yaml",
                "--no-start",
                "--from-savepoint",
                state,
            ])
            .fine();
    }

    // The new job releases the checkpoints of the old one.
    service.app(&["start", "a"]).fine();
    pipeline.wait_for_output("a");
    service.app(&["stop", "a"]).fine();
    service
        .app(&["delete-snapshot", "a", name])
        .refuses(&["application 'b' starts from"]);
    service
        .app(&["delete", "a"])
        .refuses(&["application 'b' starts from"]);
    service
        .app(&["delete", "a", "--keep-snapshots"])
        .refuses(&["application 'c' starts from"]);
    service.app(&["start", "c"]).fine();
    service.app(&["delete", "a", "--keep-snapshots"]).fine();
    pipeline.wait_for_output("a");
}
