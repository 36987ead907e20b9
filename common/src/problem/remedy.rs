//! Ways to fix an error, which each front end words in its own terms.

use std::fmt;

/// The text of [`Action::AcceptInexact`]. Sources use it too, and the log stores only the text of a job's error.
pub const ACCEPT_INEXACT: &str = "deploy with `--backfill-from oldest` or `--backfill-from TIME`";

macro_rules! actions {
    ($($(#[$doc:meta])* $variant:ident = $name:literal;)*) => {
        /// What a remedy asks the user to do. A name never changes.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Action {
            $($(#[$doc])* $variant,)*
        }

        impl Action {
            /// Every action.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Such as `drop-state`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

// The text of a remedy is an imperative clause, unless its action is described as a command.
actions! {
    /// Drop the state that does not fit.
    DropState = "drop-state";
    /// Deploy an earlier version's code again, and drop the state that does not fit.
    RedeployDroppingState = "redeploy-dropping-state";
    /// Start without state.
    SkipState = "skip-state";
    /// Start from drained state.
    AllowRepeatedOutput = "allow-repeated-output";
    /// Deploy with a backfill.
    Backfill = "backfill";
    /// Roll back with a backfill.
    RollBackWithBackfill = "roll-back-with-backfill";
    /// Deploy without connection checks.
    SkipConnectionChecks = "skip-connection-checks";
    /// Accept a backfill that is not exact.
    AcceptInexact = "accept-inexact";
    /// Cancel the backfill in progress.
    CancelBackfill = "cancel-backfill";
    /// Start from other state.
    ChooseState = "choose-state";
    /// Start from a savepoint's path.
    UseSavepoint = "use-savepoint";
    /// Turn on the setting that is the subject.
    AllowChange = "allow-change";
    /// Turn on autoscaling.
    UseAutoscaling = "use-autoscaling";
    /// Name the version to roll back to.
    ChooseVersion = "choose-version";
    /// Give the application code.
    AddCode = "add-code";
    /// Send the script again, so that it is planned again.
    DeployScript = "deploy-script";
    /// Run the script on Flink's planner with its jars, because its state is hosted.
    HostScript = "host-script";
    /// Plan a batch job with its next `BatchPlan`, because the snapshot has the state of other operators.
    PlanUpdates = "plan-updates";
    /// Deploy a correction, or stop the application.
    CorrectOrStop = "correct-or-stop";
    /// The command that starts the application.
    StartApplication = "start-application";
    /// The command that lists the applications.
    ListApplications = "list-applications";
    /// The command that lists an application's snapshots.
    ListSnapshots = "list-snapshots";
    /// The command that lists an application's versions.
    ListVersions = "list-versions";
    /// The command that lists an application's operations.
    ListOperations = "list-operations";
    /// The command that lists the jobs.
    ListJobs = "list-jobs";
    /// The command that shows an application's status.
    ShowStatus = "show-status";
    /// Send credentials.
    Authenticate = "authenticate";
    /// Check the token that was sent.
    CheckToken = "check-token";
    /// Start the service, or name its address.
    StartService = "start-service";
}

impl Action {
    /// `None` for the action of a newer release.
    pub fn from_name(name: &str) -> Option<Self> {
        let mut all = Self::ALL.iter().copied();
        all.find(|action| action.name() == name)
    }

    /// This action as a message words it.
    pub fn worded(self, text: impl Into<String>) -> Remedy {
        Remedy {
            action: self,
            text: text.into(),
            subject: String::new(),
        }
    }
}

/// The part of a message that says how to fix the error. It displays as that text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remedy {
    /// What to do.
    pub action: Action,
    /// The words in the message.
    pub text: String,
    /// What the action applies to, if it needs that.
    pub subject: String,
}

impl fmt::Display for Remedy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}
