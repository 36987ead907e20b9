//! The help: commands in groups, and examples. clap has no headings for subcommands.

use std::ffi::OsString;

use clap::builder::{StyledStr, Styles};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory as _, Subcommand as _};

use super::Cli;
use crate::app::{AppCommand, ProjectCommand};
use crate::cluster::ClusterAction;
use crate::job::JobAction;

/// A heading, and the names of its commands separated by spaces.
type Group = (&'static str, &'static str);

const GROUPS: &[Group] = &[
    ("Application commands", "serve app project test"),
    ("Development commands", "sql infer studio flink"),
    ("Other commands", "job cluster completions"),
];

const APP_GROUPS: &[Group] = &[
    (
        "Deployment commands",
        "preview diff deploy rollback history show import",
    ),
    (
        "Inspection commands",
        "list status logs dead-letters sample state stacks",
    ),
    ("Control commands", "start stop rescale tag delete"),
    (
        "Snapshot commands",
        "snapshot snapshots standalone-snapshots export-snapshot delete-snapshot",
    ),
    (
        "Repair commands",
        "skip-record reset-event-time cancel-backfill",
    ),
];

/// Under each command: its arguments, and what they do.
const EXAMPLES: &str = "
weir:
  serve # Start the service
  app deploy orders.sql # Create or update the application 'orders'
  app status orders # See how it is doing
  app rollback orders # Undo the last update
weir app:
  preview orders.sql # See its output before you deploy it
  deploy orders.sql # Create or update it
  logs orders --follow # Watch it run
  stop orders # Stop it, and keep its state
weir app deploy:
  orders.sql # Deploy a script as 'orders'
  orders.yaml --dry-run # Check an update, and change nothing
  orders.sql --backfill # Rebuild the state from the input
  orders.jar # Deploy a Flink program
weir app rollback:
  orders # Return to the last good version
  orders --to 3 --dry-run # Check a return to version 3
weir app start:
  orders # Continue where it stopped
  orders --from-snapshot monday # Go back to a snapshot
weir project:
  init # Write an example into this directory
  plan --env prod # See what would change
  apply --env prod # Deploy all changes
weir test:
  # Run all tests below this directory
  orders.test.yaml --case late # Run some cases of one file
weir sql:
  # Open a prompt
  report.sql --format csv # Run a script, and print CSV
  --jobmanager localhost:6123 # Use a service and its catalog
weir infer:
  orders.json # A local file
  s3://bucket/orders # The files below a prefix
weir job:
  run report.sql --local # Run a script in this process
  run orders.sql --name orders # Submit it to a cluster
  stop orders # Stop it with a savepoint
weir cluster:
  jobmanager --config weir.yaml # Start a job manager
  taskmanager list # List the task managers
  recover --dry-run # List what can be recovered
";

/// The command line as the help shows it.
pub fn command() -> Command {
    let root = Cli::command().mut_subcommand("app", |app| grouped(app, APP_GROUPS));
    with_examples(grouped(root, GROUPS), "weir")
}

fn heading(title: &str) -> String {
    let style = *Styles::default().get_header();
    format!("{style}{title}:{style:#}\n")
}

fn grouped(parent: Command, groups: &[Group]) -> Command {
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (title, names) in groups {
        let find = |name| parent.find_subcommand(name).cloned();
        let members = names.split(' ').filter_map(find).zip(0..);
        let members = members.map(|(member, order)| member.display_order(order));
        let list = Command::new("group")
            .disable_help_subcommand(true)
            .subcommands(members)
            .help_template("{subcommands}")
            .render_help();
        template += &format!("{}{}\n", heading(title), list.ansi());
    }
    template += &format!("{}{{options}}{{after-help}}", heading("Options"));
    parent.help_template(template)
}

/// The whole command lines, and their purposes.
fn examples(path: &str) -> Vec<(String, &'static str)> {
    let after = EXAMPLES
        .lines()
        .skip_while(|line| line.strip_suffix(':') != Some(path));
    let found = after.skip(1).map_while(|line| line.split_once(" # "));
    Vec::from_iter(found.map(|(words, purpose)| (format!("{path} {}", words.trim()), purpose)))
}

fn with_examples(command: Command, path: &str) -> Command {
    let command = command.mut_subcommands(|child| {
        let path = format!("{path} {}", child.get_name());
        with_examples(child, &path)
    });
    let examples = examples(path);
    let Some(width) = examples.iter().map(|(line, _)| line.len()).max() else {
        return command;
    };
    let mut text = heading("Examples");
    for (line, purpose) in examples {
        text += &format!("  {line:width$}  # {purpose}\n");
    }
    command.after_help(text)
}

/// Points from `weir deploy` to `weir app deploy`, and likewise to the commands of the other groups.
pub fn with_group_hint(
    mut error: clap::Error,
    arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> clap::Error {
    let lenient = Cli::command().ignore_errors(true);
    if error.kind() == ErrorKind::InvalidSubcommand
        && lenient
            .try_get_matches_from(arguments)
            .is_ok_and(|matches| matches.subcommand().is_none())
        && let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand)
    {
        let groups = [
            (AppCommand::has_subcommand(name), "an application", "app"),
            (ProjectCommand::has_subcommand(name), "a project", "project"),
            (JobAction::has_subcommand(name), "a plain job", "job"),
            (ClusterAction::has_subcommand(name), "a cluster", "cluster"),
        ];
        let found = groups.iter().filter(|(has_command, ..)| *has_command);
        let hints = Vec::from_iter(found.map(|(_, subject, group)| {
            StyledStr::from(format!("for {subject}, run 'weir {group} {name}'"))
        }));
        if !hints.is_empty() {
            error.remove(ContextKind::SuggestedSubcommand);
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(hints));
        }
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_grouped(parent: &Command, groups: &[Group]) {
        let visible = parent
            .get_subcommands()
            .filter(|child| !child.is_hide_set());
        let mut visible = Vec::from_iter(visible.map(Command::get_name));
        let mut listed = Vec::from_iter(groups.iter().flat_map(|(_, names)| names.split(' ')));
        visible.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, visible);
    }

    #[test]
    fn every_visible_command_is_in_one_group() {
        let root = command();
        assert_grouped(&root, GROUPS);
        assert_grouped(root.find_subcommand("app").unwrap(), APP_GROUPS);
    }

    #[test]
    fn a_command_without_its_group_is_refused_with_the_full_spelling() {
        for (name, groups) in [
            ("deploy", &["app"][..]),
            ("run", &["job"]),
            ("stop", &["app", "job"]),
            ("taskmanager", &["cluster"]),
        ] {
            let error = command().try_get_matches_from(["weir", name]).unwrap_err();
            let text = with_group_hint(error, ["weir", name]).to_string();
            for group in groups {
                assert!(text.contains(&format!("'weir {group} {name}'")), "{text}");
            }
        }
    }

    #[test]
    fn an_unknown_command_of_a_group_does_not_point_to_another_group() {
        let arguments = ["weir", "app", "cancel"];
        let error = command().try_get_matches_from(arguments).unwrap_err();
        let text = with_group_hint(error, arguments).to_string();
        assert!(
            text.contains("'cancel-backfill'") && !text.contains("weir job"),
            "{text}"
        );
    }

    #[test]
    fn every_example_is_valid() {
        let paths = EXAMPLES.lines().filter_map(|line| line.strip_suffix(':'));
        let all = Vec::from_iter(paths.flat_map(examples));
        assert_eq!(all.len(), EXAMPLES.matches('#').count());
        for (line, _) in all {
            let parsed = Cli::command().try_get_matches_from(line.split_whitespace());
            assert!(parsed.is_ok(), "{line}: {parsed:?}");
        }
    }
}
