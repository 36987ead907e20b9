//! A storage with backups in format 3, the first that has them.

use std::path::{Path, PathBuf};

use super::{IDLE, copy, on_storage, recover};

fn fixture() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data/format-3/storage")
}

#[test]
fn it_is_recovered() {
    let dir = tempfile::tempdir().unwrap();
    copy(&fixture(), dir.path());
    let service = on_storage(&dir.path().join("storage"));
    assert_eq!(recover(&service, &[]), ["app stay-stopped"]);
    assert!(
        service
            .weir(&["sql", "-e", "SHOW TABLES"])
            .fine()
            .contains("shared_table")
    );
    assert_eq!(service.app_json_lines(&["snapshots", "app"]).len(), 1);
    service.app(&["start", "app"]).fine();
}

mod generate {
    use super::*;

    #[test]
    #[ignore = "writes fixtures"]
    fn storage() {
        assert!(!fixture().exists(), "a fixture is never regenerated");
        let dir = tempfile::tempdir().unwrap();
        let mut service = on_storage(dir.path());
        service
            .weir(&[
                "sql",
                "-e",
                "CREATE TABLE shared_table (n INT) WITH ('connector' = 'datagen')",
            ])
            .fine();
        service.deploy("app", IDLE, "").fine();
        service.app(&["stop", "app"]).fine();
        // This also brings the backup up to date.
        assert_eq!(recover(&service, &["--dry-run"]), [""; 0]);
        service.kill_all();
        copy(dir.path(), &fixture());
    }
}
