//! Completes a command that an error suggests, so that it can be pasted.

use weir_common::problem::Problem;
use weir_connectors_api::skipped_records::shell_word;

/// The service suggests `weir app COMMAND --flag`, because it does not know the file. This inserts the other `arguments` of the same command.
pub fn completed(mut message: String, problem: &Problem, arguments: &[String]) -> String {
    let Some(index) = arguments.iter().position(|argument| argument == "app") else {
        return message;
    };
    let Some(command) = arguments.get(index + 1) else {
        return message;
    };
    // A property or a setting can be a password.
    if arguments.iter().any(|argument| argument.contains('=')) {
        return message;
    }
    let words = Vec::from_iter(arguments.iter().map(|argument| shell_word(argument)));
    let short = format!("`weir app {command} --");
    let whole = format!("`weir {} --", words.join(" "));
    for remedy in &problem.remedies {
        message = message.replace(&remedy.text, &remedy.text.replace(&short, &whole));
    }
    message
}

#[cfg(test)]
mod tests {
    use weir_common::problem::{Action, ErrorCode};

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
    }

    #[test]
    fn properties_and_other_commands_are_not_repeated() {
        for arguments in [
            &["app", "deploy", "a.sql", "--property", "db.password=x"][..],
            &["app", "rollback", "top"],
            &["app"],
        ] {
            assert_eq!(
                suggestion(arguments),
                "no; run `weir app deploy --backfill`"
            );
        }
    }
}
