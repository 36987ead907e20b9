//! ChangeApplication: a compare-and-set of an application's record, with the job that it starts.

use std::sync::Arc;

use weir_application::reconcile::change;
use weir_proto::v1;

use super::{MetaState, Refusal, jobs};
use crate::raft::meta::view::has_ended;

pub(super) fn apply(
    state: &mut MetaState,
    command: &v1::ChangeApplicationCommand,
    now_ms: i64,
) -> Result<(), Refusal> {
    let Some(change) = &command.change else {
        return Err(Refusal("the entry has no change".to_owned()));
    };
    let name = &change.name;
    let before = state.application(name);
    let after = change::apply(before.as_deref(), change).map_err(|it| Refusal(it.to_string()))?;
    let before = before.as_ref().and_then(|record| record.state.as_ref());
    let last_job = before.and_then(|before| state.job(&before.job_id));
    let replay = before.and_then(|before| state.job(&before.replay.as_ref()?.job_id));
    let graph = command.job.as_ref().and_then(|job| job.graph.as_ref());
    // Only a replay runs beside the application's job.
    let rivals = last_job
        .iter()
        .filter(|_| graph.is_none_or(|graph| graph.replay.is_none()));
    let is_running = rivals.chain(&replay).any(|job| !has_ended(job.state()));
    if is_running && (command.job.is_some() || after.is_none()) {
        return Err(Refusal(format!("application '{name}' still has a job")));
    }
    if let Some(snapshot) = state.snapshot_conflict(change) {
        return Err(Refusal(format!("snapshot '{snapshot}' already exists")));
    }
    if let Some(new) = &command.job {
        if state.job(&new.job_id).is_some() {
            return Err(Refusal(format!("job id {} is taken", new.job_id)));
        }
        let record = v1::JobRecord {
            application: name.clone(),
            pinned: true,
            first_checkpoint_delay_ms: command.first_checkpoint_delay_ms,
            preferred_slots: last_job.map_or_else(Vec::new, |job| job.preferred_slots.clone()),
            ..jobs::record_of(state, new, now_ms)
        };
        state.jobs.insert(new.job_id.clone(), Arc::new(record));
    }
    release_jobs(state, name, after.as_ref());
    match after {
        Some(record) => state.applications.insert(name.clone(), Arc::new(record)),
        None => state.applications.remove(name),
    };
    if let Some(remainder) = &change.remainder {
        let name = remainder.name.clone();
        state.applications.insert(name, Arc::new(remainder.clone()));
    }
    Ok(())
}

/// Marks the checkpoints of ended jobs for deletion, unless the record refers to them.
fn release_jobs(state: &mut MetaState, name: &str, record: Option<&v1::ApplicationRecord>) {
    let is_needed = |job_id: &str| record.is_some_and(|record| change::needs_job(record, job_id));
    for job in state.jobs.values_mut() {
        if job.pinned
            && job.application == name
            && has_ended(job.state())
            && !is_needed(&job.job_id)
        {
            let job = Arc::make_mut(job);
            job.pinned = false;
            job.cleaning = !job.checkpoint_directory.is_empty();
            job.preferred_slots.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use weir_proto::v1::meta_command::Command;

    use super::super::jobs::REMEMBERED;
    use super::*;
    use crate::raft::meta::Outcome;
    use crate::raft::meta::command;

    fn new_job(job_id: &str) -> v1::NewJob {
        let checkpoint = v1::CheckpointConfig {
            directory: "/checkpoints".to_owned(),
            ..Default::default()
        };
        v1::NewJob {
            job_id: job_id.to_owned(),
            graph: Some(v1::JobGraph {
                checkpoint: Some(checkpoint),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    fn launch(state: &mut MetaState, revision: u64, job_id: &str) -> Result<Outcome, Refusal> {
        let change = v1::ApplicationChange {
            name: "app".to_owned(),
            revision,
            state: Some(v1::ApplicationState {
                job_id: job_id.to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let launch = v1::ChangeApplicationCommand {
            change: Some(change),
            job: Some(new_job(job_id)),
            first_checkpoint_delay_ms: 0,
        };
        state.apply(&command::at(0, Command::ChangeApplication(launch)))
    }

    fn finish(state: &mut MetaState, job_id: &str) {
        let end = command::finished(job_id, Vec::new());
        state.apply(&command::at(0, end)).unwrap();
    }

    #[test]
    fn a_job_is_submitted_only_with_the_current_revision_and_after_its_predecessor() {
        let mut state = MetaState::default();
        launch(&mut state, 0, "a").unwrap();
        launch(&mut state, 1, "b").unwrap_err();
        finish(&mut state, "a");
        launch(&mut state, 0, "b").unwrap_err();
        assert!(state.job("b").is_none());
        launch(&mut state, 1, "b").unwrap();
        let copy = MetaState::decode(&state.encode()).unwrap();
        assert_eq!(copy.application("app").unwrap().revision, 2);
        assert_eq!(copy.job("b").unwrap().application, "app");
    }

    #[test]
    fn the_name_of_a_standalone_snapshot_stays_taken_after_its_application_is_deleted() {
        let snapshots = vec![v1::ApplicationSnapshot {
            name: "monday".to_owned(),
            standalone: true,
            trigger: v1::application_snapshot::Trigger::User.into(),
            ..Default::default()
        }];
        let apply = |state: &mut MetaState, change| {
            let command = v1::ChangeApplicationCommand {
                change: Some(change),
                ..Default::default()
            };
            state.apply(&command::at(0, Command::ChangeApplication(command)))
        };
        let creation = |name: &str| v1::ApplicationChange {
            name: name.to_owned(),
            state: Some(v1::ApplicationState::default()),
            snapshots: snapshots.clone(),
            ..Default::default()
        };
        let mut state = MetaState::default();
        apply(&mut state, creation("a")).unwrap();
        apply(&mut state, creation("b")).unwrap_err();
        let deletion = v1::ApplicationChange {
            remainder: Some(v1::ApplicationRecord {
                name: "a/1".to_owned(),
                snapshots: snapshots.clone(),
                ..Default::default()
            }),
            ..change::removal(&state.application("a").unwrap())
        };
        apply(&mut state, deletion).unwrap();
        let mut state = MetaState::decode(&state.encode()).unwrap();
        assert_eq!(state.applications().count(), 0);
        assert_eq!(state.holder_of("monday").unwrap().name, "a/1");
        apply(&mut state, creation("a")).unwrap_err();
    }

    #[test]
    fn an_ended_job_and_its_checkpoints_stay_until_its_application_releases_it() {
        let mut state = MetaState::default();
        state.apply(&command::raise_version(2)).unwrap();
        launch(&mut state, 0, "a").unwrap();
        finish(&mut state, "a");
        for number in 0..=REMEMBERED {
            let job_id = format!("plain-{number}");
            let submit = v1::SubmitJobsCommand {
                jobs: vec![v1::NewJob {
                    graph: None,
                    ..new_job(&job_id)
                }],
                ..Default::default()
            };
            state
                .apply(&command::at(0, Command::SubmitJobs(submit)))
                .unwrap();
            finish(&mut state, &job_id);
        }
        assert!(state.job("plain-0").is_none());
        assert!(!state.job("a").unwrap().cleaning);
        launch(&mut state, 1, "b").unwrap();
        assert!(state.job("a").unwrap().cleaning);
    }
}
