//! Rewords the job manager's remedies, which name `weir app` and application files, for this API.

/// The member of a request that chooses the state.
#[derive(Debug, Clone, Copy)]
pub enum RunMember {
    OfStart,
    OfUpdate,
}

/// `{run}` stands for the [`RunMember`], `{allow}` and `{skip}` for settings in it.
const PHRASES: [(&str, &str); 18] = [
    (
        "run `weir app deploy --allow-non-restored-state`",
        "set {allow}",
    ),
    (
        "run `weir app start --allow-non-restored-state`",
        "set {allow}",
    ),
    (
        "pass '--allow-non-restored-state' or set 'execution.state-recovery.ignore-unclaimed-state'",
        "set {allow}",
    ),
    (
        "with `weir app deploy --allow-non-restored-state`",
        "with UpdateApplication, and set {allow}",
    ),
    ("run `weir app deploy --no-state`", "set {skip}"),
    ("run `weir app start --no-state`", "set {skip}"),
    ("deploy with --no-state", "set {skip}"),
    (
        "--from-snapshot, --from-savepoint or --no-state",
        "{run}.ApplicationRestoreConfiguration",
    ),
    (
        "`autoscaling:`",
        "ParallelismConfiguration.AutoScalingEnabled",
    ),
    ("; choose a version with '--to'", ""),
    ("`weir app list`", "ListApplications"),
    ("'weir app list'", "ListApplications"),
    ("'weir app snapshots'", "ListApplicationSnapshots"),
    ("'weir app history'", "ListApplicationVersions"),
    ("'weir app status'", "the dashboard"),
    (
        "deploy code before it runs",
        "add code with UpdateApplication",
    ),
    (
        "deploy a correction or run ",
        "call UpdateApplication with a correction, or ",
    ),
    (
        "deploy the script itself",
        "send the script with UpdateApplication",
    ),
];

pub fn reworded(message: &str, member: RunMember) -> String {
    let run = match member {
        RunMember::OfStart => "RunConfiguration",
        RunMember::OfUpdate => "RunConfigurationUpdate",
    };
    let allow = format!("{run}.FlinkRunConfiguration.AllowNonRestoredState to true");
    let skip = format!(
        "{run}.ApplicationRestoreConfiguration.ApplicationRestoreType to SKIP_RESTORE_FROM_SNAPSHOT"
    );
    let mut text = message.to_owned();
    for (old, new) in PHRASES {
        let new = new.replace("{run}", run).replace("{allow}", &allow);
        text = text.replace(old, &new.replace("{skip}", &skip));
    }
    for change in ["sources", "expressions", "filters", "functions"] {
        let key = format!("execution.state-recovery.allow-changed-{change}");
        let new = format!("begin the script with `SET '{key}' = 'true';`");
        text = text.replace(&format!("add `{key}: true` under `settings:`"), &new);
        text = text.replace(&format!("set '{key}' = 'true'"), &new);
    }
    let history = match text.contains("has no operation") {
        true => "ListApplicationOperations",
        false => "ListApplicationVersions",
    };
    let text = replace_command(&text, "`weir app history ", '`', history);
    let text = replace_command(&text, "'weir app start ", '\'', "StartApplication");
    replace_command(&text, "'weir app stop ", '\'', "StopApplication")
}

/// Replaces a quoted command that ends with an application's name.
fn replace_command(text: &str, start: &str, quote: char, operation: &str) -> String {
    let parts = text.split_once(start);
    match parts.and_then(|(before, rest)| Some((before, rest.split_once(quote)?.1))) {
        Some((before, after)) => format!("{before}{operation}{after}"),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_names_the_member_of_the_call() {
        let message = "to start without any state, run `weir app deploy --no-state`";
        assert_eq!(
            reworded(message, RunMember::OfUpdate),
            "to start without any state, set RunConfigurationUpdate.ApplicationRestoreConfiguration.\
             ApplicationRestoreType to SKIP_RESTORE_FROM_SNAPSHOT"
        );
    }

    #[test]
    fn a_command_with_a_name_becomes_an_operation() {
        let message = "application 'a' is not running; start it with 'weir app start a'";
        assert_eq!(
            reworded(message, RunMember::OfStart),
            "application 'a' is not running; start it with StartApplication"
        );
    }
}
