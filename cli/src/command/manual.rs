//! The manual names only commands and flags that exist.

use std::path::Path;

use clap::{Command, CommandFactory as _};

use super::Cli;

/// The arguments of each `weir` command at the start of a line or of a code span, up to the first shell syntax.
fn commands(line: &str) -> Vec<&str> {
    let block = line.trim_start().strip_prefix("weir ");
    let spans = line.split("`weir ").skip(1);
    let all = block.into_iter().chain(spans);
    all.filter_map(|text| text.split(['`', '#', '|', ';', '&', '(', '\'', '"']).next())
        .collect()
}

/// The first word that is neither a subcommand nor a flag, where one is expected.
fn unknown_word<'a>(root: &Command, arguments: &'a str) -> Option<&'a str> {
    let (mut command, mut has_flag) = (root, false);
    for word in arguments
        .split_whitespace()
        .take_while(|word| *word != "--")
    {
        if let Some(flag) = word.strip_prefix("--") {
            let name = flag.split('=').next();
            if !command
                .get_arguments()
                .any(|argument| argument.get_long() == name)
            {
                return Some(word);
            }
            has_flag = true;
        } else if let Some(subcommand) = command.find_subcommand(word) {
            command = subcommand;
        } else if command.has_subcommands() && !has_flag && word.starts_with(char::is_lowercase) {
            return Some(word);
        }
    }
    None
}

fn root() -> Command {
    let mut root = Cli::command();
    root.build();
    root
}

#[test]
fn every_command_of_the_manual_exists() {
    let (root, repository) = (root(), Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let entries =
        ["README.md", "docs", "examples"].map(|name| walkdir::WalkDir::new(repository.join(name)));
    let paths = entries
        .into_iter()
        .flatten()
        .map(|entry| entry.unwrap().into_path());
    let (mut count, mut problems) = (0, Vec::new());
    for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "md")) {
        let text = std::fs::read_to_string(&path).unwrap();
        for (number, line) in (1..).zip(text.lines()) {
            for arguments in commands(line) {
                count += 1;
                let word = unknown_word(&root, arguments);
                problems.extend(word.map(|word| {
                    format!(
                        "{}:{number}: '{word}' in `weir {arguments}`",
                        path.display()
                    )
                }));
            }
        }
    }
    assert!(
        count > 100 && problems.is_empty(),
        "{count} commands:\n{}",
        problems.join("\n")
    );
}

#[test]
fn an_unknown_command_or_flag_is_found() {
    let line = "Use `weir app deploi a.sql`, `weir app deploy a.sql --dry` or `weir job run a.jar -- --own`.";
    let found = commands(line)
        .into_iter()
        .map(|arguments| unknown_word(&root(), arguments));
    assert_eq!(Vec::from_iter(found), [Some("deploi"), Some("--dry"), None]);
}
