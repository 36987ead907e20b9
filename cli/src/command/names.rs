//! Checks that no listed command, flag or value has disappeared. `WEIR_BLESS=1` rewrites the list.

use std::collections::BTreeSet;

use clap::error::ErrorKind;
use clap::{Command, CommandFactory as _};

use super::Cli;

const LIST: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/tests/compatibility/interface/names/cli.txt"
);
/// For a flag that does not enumerate its values.
const SAMPLES: [&str; 8] = [
    "1",
    "1s",
    "1GiB",
    "a=b",
    "127.0.0.1:1",
    "http://127.0.0.1:1",
    "1.20",
    "iceberg",
];

/// The parser checks every argument before `--help`, but not whether one is missing.
fn is_accepted(root: &mut Command, line: &str) -> bool {
    let parsed = root.try_get_matches_from_mut(line.split(' ').chain(["--help"]));
    parsed.is_err_and(|error| {
        matches!(
            error.kind(),
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion
        )
    })
}

fn add_lines(lines: &mut BTreeSet<String>, root: &mut Command, command: &Command, path: &str) {
    lines.insert(path.to_owned());
    for flag in command.get_arguments().filter(|flag| !flag.is_hide_set()) {
        let long = flag.get_long().map(|name| format!("{path} --{name}"));
        let short = flag.get_short().map(|name| format!("{path} -{name}"));
        for line in long.into_iter().chain(short) {
            let values = flag.get_possible_values();
            if !flag.get_action().takes_values() {
                lines.insert(line);
            } else if values.is_empty() {
                let mut samples = SAMPLES.iter().map(|value| format!("{line} {value}"));
                let accepted = samples.find(|line| is_accepted(root, line));
                lines.insert(accepted.unwrap_or_else(|| panic!("no sample fits {line}")));
            } else {
                lines.extend(
                    values
                        .iter()
                        .map(|value| format!("{line} {}", value.get_name())),
                );
            }
        }
    }
    for child in command
        .get_subcommands()
        .filter(|child| !child.is_hide_set())
    {
        add_lines(lines, root, child, &format!("{path} {}", child.get_name()));
    }
}

#[test]
fn every_listed_command_line_is_accepted() {
    // Rendering the whole help would take most of the time.
    let mut root = without_help_text(Cli::command());
    if std::env::var_os("WEIR_BLESS").is_some() {
        let mut lines = BTreeSet::new();
        add_lines(&mut lines, &mut root, &Cli::command(), "weir");
        let text = String::from_iter(lines.iter().map(|line| format!("{line}\n")));
        std::fs::write(LIST, text).unwrap();
    }
    for wrong in [
        "weir no-such",
        "weir job run --no-such",
        "weir job list --format 1",
    ] {
        assert!(!is_accepted(&mut root, wrong), "{wrong} is accepted");
    }
    let list = std::fs::read_to_string(LIST).unwrap();
    let lost = Vec::from_iter(list.lines().filter(|line| !is_accepted(&mut root, line)));
    assert!(
        lost.is_empty(),
        "lost {lost:#?}; if that is intended, remove them from cli.txt and add an upgrade step to the changelog"
    );
}

fn without_help_text(command: Command) -> Command {
    command.override_help("").mut_subcommands(without_help_text)
}
