//! The file system source finds a file however its path is written.

use std::path::Path;

use weir_tests::process::weir;
use weir_tests::said::{Said, said};

/// Selects from a table of one INT column, with `directory` as the working directory.
fn select(directory: &Path, path: &str) -> Said {
    let script = format!(
        "CREATE TABLE t (id INT) WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv');
         SELECT id FROM t;"
    );
    let arguments = ["sql", "--quiet", "--format", "json", "-e", &script];
    said(weir().current_dir(directory).args(arguments))
}

#[test]
fn a_file_is_found_under_a_relative_path() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("sub")).unwrap();
    std::fs::write(directory.path().join("data"), "7\n").unwrap();
    for path in ["data", "./data", "sub/../data", "file:data", "file://data"] {
        let said = select(directory.path(), path);
        assert_eq!(said.fine().trim(), r#"{"id":7}"#, "{path}");
    }
}
