//! Runs the code blocks of a page as a reader would.
//!
//! - A block after "Add this to `FILE`:" is appended to that file.
//! - An `sh` block is run.
//! - If "It prints" and another block follow, it is repeated until its output has each line of that block.

use std::path::Path;

use weir_tests::eventually::eventually;
use weir_tests::process::{weir_at, weir_binary};
use weir_tests::said::{Said, said};
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};

use crate::manual::page::{CodeBlock, Page};
use crate::service::QUICK;

/// A service with dummy AWS credentials and these further variables, which the commands get too.
pub fn start(variables: &[(&str, &str)]) -> Service {
    let credentials = [
        ("AWS_REGION", "us-east-1"),
        ("AWS_DEFAULT_REGION", "us-east-1"),
        ("AWS_ACCESS_KEY_ID", "weirtest"),
        ("AWS_SECRET_ACCESS_KEY", "weirtest123"),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:1"),
    ];
    let all = credentials.iter().chain(variables);
    let options = ServiceOptions {
        conf: QUICK
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
        environment: all
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
        ..ServiceOptions::default()
    };
    Service::with_options(options).unwrap()
}

/// The blocks of a page, with the test's own names and addresses.
pub fn blocks(page: &str, replacements: &[(&str, &str)]) -> Vec<CodeBlock> {
    let mut blocks = Page::read(page).blocks;
    for block in &mut blocks {
        for (documented, actual) in replacements {
            block.code = block.code.replace(documented, actual);
        }
    }
    blocks
}

pub fn follow(service: &Service, blocks: &[CodeBlock]) {
    for (index, block) in blocks.iter().enumerate() {
        if let Some((_, name)) = block.preceding_text.rsplit_once("Add this to `") {
            let name = name.strip_suffix("`:").unwrap();
            let content = std::fs::read_to_string(service.path(name)).unwrap_or_default();
            service.write(name, content + &block.code);
        } else if block.language != "sh" {
            assert!(is_output(block), "line {} is not checked", block.line);
        } else if let Some(expected) = blocks.get(index + 1).filter(|next| is_output(next)) {
            wait_for_output(service, block, expected);
        } else {
            run(service, block).fine();
        }
    }
}

fn is_output(block: &CodeBlock) -> bool {
    block.preceding_text.starts_with("It prints")
}

fn run(service: &Service, block: &CodeBlock) -> Said {
    // With the address, `weir sql` would use the service instead of an embedded cluster.
    let prelude = r#"weir() {
        if [ "$1" = sql ]; then "$BINARY" "$@"; else WEIR_JOBMANAGER_ADDRESS=$ADDRESS "$BINARY" "$@"; fi
    }"#;
    let mut shell = weir_at(Path::new("bash"));
    shell.args([
        "-eo",
        "pipefail",
        "-c",
        &format!("{prelude}\n{}", block.code),
    ]);
    shell
        .env("BINARY", weir_binary())
        .env("ADDRESS", &service.grpc);
    shell.envs(service.options.environment.iter().cloned());
    said(shell.current_dir(service.dir.path()))
}

fn wait_for_output(service: &Service, block: &CodeBlock, expected: &CodeBlock) {
    let mut last = None;
    let printed = eventually("the output is as documented", TIMEOUT, || {
        let said = last.insert(run(service, block));
        let output = said.out.replace(' ', "");
        let mut lines = expected.code.lines();
        let has_all = lines.all(|line| output.contains(&line.replace(' ', "")));
        (said.code == Some(0) && has_all).then_some(())
    });
    assert!(printed.is_ok(), "line {}: {last:?}", block.line);
}
