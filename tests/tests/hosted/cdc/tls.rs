//! Which connections must verify their server.

use std::process::Command;

use weir_tests::hosted::{self, succeed};

#[test]
#[ignore = "long: make test-full"]
fn a_source_beyond_loopback_verifies_its_server_or_opts_out() {
    let classes = tempfile::tempdir().unwrap();
    let mut jars = hosted::class_path("1.20");
    jars.push(classes.path().to_owned());
    let path = std::env::join_paths(jars).unwrap();
    let mut javac = Command::new("javac");
    javac.current_dir(hosted::repository());
    let sources = ["languages/java/host/common", weir_flink::GENERATED_SOURCES];
    javac.args(["-proc:none", "-sourcepath", &sources.join(":")]);
    javac.arg("-cp").arg(&path).arg("-d").arg(classes.path());
    succeed(javac.arg("tests/programs/cdc-tls/weir/host/cdc/CdcTlsTest.java"));
    let mut java = Command::new("java");
    java.args(["-ea", "-cp"]).arg(&path);
    let output = succeed(java.arg("weir.host.cdc.CdcTlsTest"));
    assert!(output.contains("passed"), "{output}");
}
