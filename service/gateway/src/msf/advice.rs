//! Words the remedies of the job manager's errors for this API.

use weir_common::problem::{Action, Problem, Remedy};

/// The member of a request that chooses the state.
#[derive(Debug, Clone, Copy)]
pub enum RunMember {
    OfStart,
    OfUpdate,
}

pub fn reworded(problem: Problem, member: RunMember) -> Problem {
    let run = match member {
        RunMember::OfStart => "RunConfiguration",
        RunMember::OfUpdate => "RunConfigurationUpdate",
    };
    problem.reworded(|remedy| word(remedy, run))
}

fn word(remedy: &Remedy, run: &str) -> Option<String> {
    let allow = format!("set {run}.FlinkRunConfiguration.AllowNonRestoredState to true");
    Some(match remedy.action {
        Action::DropState => allow,
        Action::RedeployDroppingState => {
            format!("deploy that version's code with UpdateApplication, and {allow}")
        }
        Action::SkipState => format!(
            "set {run}.ApplicationRestoreConfiguration.ApplicationRestoreType to \
             SKIP_RESTORE_FROM_SNAPSHOT"
        ),
        Action::AllowRepeatedOutput => {
            "to accept that, start it in the dashboard or with `weir app start --allow-repeated-output`"
                .to_owned()
        }
        // This API has no backfill.
        Action::Backfill => "deploy with a backfill in the dashboard".to_owned(),
        Action::RollBackWithBackfill => "roll back with a backfill in the dashboard".to_owned(),
        Action::AcceptInexact => "accept an inexact backfill in the dashboard".to_owned(),
        Action::CancelBackfill => "cancel the backfill in the dashboard".to_owned(),
        Action::ChooseState | Action::UseSavepoint => {
            format!("choose other state with {run}.ApplicationRestoreConfiguration")
        }
        Action::AllowChange => {
            format!("begin the script with `SET '{}' = 'true';`", remedy.subject)
        }
        Action::UseAutoscaling => "use ParallelismConfiguration.AutoScalingEnabled".to_owned(),
        // RollbackApplication has no such parameter.
        Action::ChooseVersion => String::new(),
        Action::AddCode => "add code with UpdateApplication".to_owned(),
        Action::DeployScript | Action::PlanUpdates => "send the script with UpdateApplication".to_owned(),
        Action::HostScript => "to keep the state of a SQL script, name its jars by s3:// URLs and \
                               begin it with `SET 'table.exec.planner' = 'flink';`"
            .to_owned(),
        Action::CorrectOrStop => {
            "call UpdateApplication with a correction, or StopApplication".to_owned()
        }
        Action::StartApplication => "StartApplication".to_owned(),
        Action::ListApplications => "ListApplications".to_owned(),
        Action::ListSnapshots => "ListApplicationSnapshots".to_owned(),
        Action::ListVersions => "ListApplicationVersions".to_owned(),
        Action::ListOperations => "ListApplicationOperations".to_owned(),
        Action::ShowStatus | Action::ListJobs => "the dashboard".to_owned(),
        Action::Authenticate
        | Action::CheckToken
        | Action::StartService
        | Action::SkipConnectionChecks => return None,
    })
}

#[cfg(test)]
mod tests {
    use weir_common::problem::ErrorCode;

    use super::*;

    #[test]
    fn a_remedy_names_the_member_of_the_call() {
        let problem = Problem::new(ErrorCode::IncompatibleState, "it does not fit")
            .with_remedy(Action::SkipState.worded("any words"));
        assert_eq!(
            reworded(problem, RunMember::OfUpdate).message,
            "it does not fit; set RunConfigurationUpdate.ApplicationRestoreConfiguration.\
             ApplicationRestoreType to SKIP_RESTORE_FROM_SNAPSHOT"
        );
    }
}
