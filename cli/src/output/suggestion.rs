//! Completes a command that an error suggests, so that it can be pasted.

use weir_common::problem::{Action, Problem};
use weir_connectors_api::skipped_records::shell_word;

/// The flags that cannot have a password, and that conflict with no suggested flag.
const REPEATABLE: &str = "--class --config --dry-run --env --execute --flink --format --jobmanager --memory --name --no-wait \
    --parallelism --profile --properties --timeout --to";

/// Adds the `arguments` of this command that a suggested one needs.
pub fn completed(message: String, problem: &Problem, arguments: &[String]) -> String {
    let message = with_arguments(message, problem, arguments);
    let value_of = |flag: &str| {
        // The arguments after `--` are a program's.
        let own = arguments.iter().take_while(|word| *word != "--");
        let mut words = own.flat_map(|word| word.splitn(2, '='));
        words.find(|word| *word == flag).and(words.next())
    };
    let Some(environment) = value_of("--env") else {
        return message;
    };
    let mut target = format!("--env {environment}");
    if let Some(address) = value_of("--jobmanager").filter(|address| !address.contains('@')) {
        target += &format!(" --jobmanager {}", shell_word(address));
    }
    in_environment(message, problem, &target)
}

/// Without `--env`, a command would go to another cluster or application.
fn in_environment(mut message: String, problem: &Problem, target: &str) -> String {
    // The printed code has the shared definitions, and its name has the prefix.
    let redeploy = "restore the files of that version, and run `weir app deploy FILE --allow-non-restored-state`";
    for remedy in &problem.remedies {
        if remedy.action == Action::RedeployDroppingState {
            message = message.replace(&remedy.text, redeploy);
        }
    }
    let complete = |rest: &str| match rest.split_once('`') {
        Some((command, rest)) if !command.contains("--env") => {
            format!("`weir app {command} {target}`{rest}")
        }
        _ => format!("`weir app {rest}"),
    };
    let mut parts = message.split("`weir app ");
    parts.next().unwrap_or_default().to_owned() + &String::from_iter(parts.map(complete))
}

/// The service suggests `weir app COMMAND --flag`, because it does not know the file. This inserts the other `arguments` of the same command.
fn with_arguments(mut message: String, problem: &Problem, arguments: &[String]) -> String {
    let mut words = Vec::from_iter(arguments.iter().map(|argument| shell_word(argument)));
    let Some(command) = words.iter_mut().skip_while(|word| *word != "app").nth(1) else {
        return message;
    };
    // `diff` takes the arguments of `deploy`.
    if command == "diff" {
        "deploy".clone_into(command);
    }
    let short = format!("`weir app {command} --");
    let whole = format!("`weir {} --", words.join(" "));
    for remedy in &problem.remedies {
        let can_repeat = |argument: &String| is_repeatable(argument, remedy.action);
        if arguments.iter().all(can_repeat) {
            message = message.replace(&remedy.text, &remedy.text.replace(&short, &whole));
        }
    }
    message
}

fn is_repeatable(argument: &str, action: Action) -> bool {
    if argument.starts_with("--from-") {
        return action == Action::DropState;
    }
    // A URL can have a password too.
    !argument.contains(['=', '@'])
        && (!argument.starts_with('-') || REPEATABLE.split(' ').any(|flag| flag == argument))
}

#[cfg(test)]
mod tests {
    use weir_common::problem::ErrorCode;

    use super::*;

    fn suggestion(arguments: &[&str]) -> String {
        let problem = Problem::new(ErrorCode::IncompatibleState, "no")
            .with_remedy(Action::Backfill.worded("run `weir app deploy --backfill`"));
        let arguments = Vec::from_iter(arguments.iter().map(ToString::to_string));
        completed(problem.to_string(), &problem, &arguments)
    }

    #[test]
    fn the_suggestion_repeats_the_arguments() {
        assert_eq!(
            suggestion(&["app", "deploy", "top 5.sql", "--name", "top"]),
            "no; run `weir app deploy 'top 5.sql' --name top --backfill`"
        );
        assert_eq!(
            suggestion(&["app", "diff", "a.sql"]),
            "no; run `weir app deploy a.sql --backfill`"
        );
    }

    #[test]
    fn passwords_conflicting_flags_and_other_commands_are_not_repeated() {
        for arguments in [
            &["app", "deploy", "a.sql", "--property", "db.password=x"][..],
            &["app", "deploy", "a.jar", "--", "password"],
            &["app", "deploy", "a.jar", "--", "--env=PASSWORD=x"],
            &["app", "deploy", "a.sql", "--from-snapshot", "monday"],
            &["app", "rollback", "top"],
            &["app"],
        ] {
            assert_eq!(
                suggestion(arguments),
                "no; run `weir app deploy --backfill`"
            );
        }
    }

    #[test]
    fn every_command_gets_the_environment_once() {
        assert_eq!(
            suggestion(&["app", "deploy", "a.yaml", "--env", "prod"]),
            "no; run `weir app deploy a.yaml --env prod --backfill`"
        );
        assert_eq!(
            suggestion(&["app", "start", "a", "--env=prod", "--jobmanager=b:1"]),
            "no; run `weir app deploy --backfill --env prod --jobmanager b:1`"
        );
        let problem = Problem::new(ErrorCode::IncompatibleState, "no")
            .with_remedy(
                Action::RollBackWithBackfill.worded("run `weir app rollback a --to 2 --backfill`"),
            )
            .with_remedy(
                Action::RedeployDroppingState.worded("save what `weir app show a` prints"),
            );
        for line in ["app rollback a --env prod", "app --env=prod rollback a"] {
            let arguments = Vec::from_iter(line.split(' ').map(str::to_owned));
            assert_eq!(
                completed(problem.to_string(), &problem, &arguments),
                "no; run `weir app rollback a --to 2 --backfill --env prod`; restore the files of that version, \
                 and run `weir app deploy FILE --allow-non-restored-state --env prod`"
            );
        }
    }
}
