//! Keeps a SQL version's plan through a change that sends no code and does not affect planning.
//!
//! Planning the script again would apply whatever has changed around it, such as the shared catalog.

use bytes::Bytes;
use tonic::Status;
use weir_application::reconcile::{RecordExt as _, VersionExt as _};
use weir_application::spec::{PARALLELISM_SETTING, worker_fields};
use weir_common::config::ProfileGrant;
use weir_common::problem::Action;
use weir_job::artifacts;
use weir_proto::v1;

use super::candidate::{Candidate, Latest, Planned, invalid};
use super::settings::checkpoint_fields;
use crate::application::storage::StoredFiles;

const OUTDATED: &str = "the shared catalog or another input of the planner has changed since the \
                        script was planned";

pub enum Verdict {
    /// Planning again changes only what the request changes.
    Current,
    /// Planning again would change more, so this is the stored plan with the new parallelism.
    Kept(Box<Planned>),
    /// Planning again changes more, but the request requires it. Has a warning.
    Outdated(String),
}

/// The candidate has the script of `latest`, whose plan is native.
pub async fn decide(candidate: &Candidate<'_>, latest: &Latest<'_>) -> Result<Verdict, Status> {
    let spec = latest.version.spec.clone().unwrap_or_default();
    let key_groups = latest.plan.max_parallelism;
    let original = Candidate {
        spec: &spec,
        key_groups: Some(key_groups),
        ..*candidate
    };
    let again = original.plan_at(spec.parallelism).await;
    if again.is_ok_and(|(it, _)| it.graph == latest.plan) {
        return Ok(Verdict::Current);
    }
    let fits_state = candidate.key_groups.is_none_or(|it| it == key_groups);
    if !fits_state || affects_planning(latest.version, candidate.spec) {
        return Ok(Verdict::Outdated(format!(
            "{OUTDATED}; this update plans the script again, so it also applies that change"
        )));
    }
    let settings = candidate.settings(candidate.spec.parallelism);
    let rescaled = settings.rescale(&latest.plan, latest.version.parallelism);
    let mut plan = rescaled.map_err(|mut error| {
        let remedy = Action::DeployScript.worded("deploy the script itself");
        error.message += &format!("; {OUTDATED}, so {remedy} to plan it again");
        invalid(error.marking(remedy))
    })?;
    plan.warnings.push(format!(
        "{OUTDATED}; the application keeps its plan until you deploy the script again"
    ));
    let directory = latest.record.directory_of(latest.version);
    Ok(Verdict::Kept(Box::new(Planned {
        stored: StoredFiles::new(
            &directory,
            artifacts::of_python(&mut plan.graph)
                .into_iter()
                .map(|file| &*file),
        ),
        files: vec![Bytes::from(candidate.script.to_owned())],
        program_sha256: String::new(),
        keeps_job: true,
        plan,
    })))
}

/// Whether `new` differs from the version's spec in more than a rescale and the fields that the planner does not read.
pub fn affects_planning(version: &v1::ApplicationVersion, new: &v1::ApplicationSpec) -> bool {
    let Some(old) = &version.spec else {
        return true;
    };
    let sets_parallelism = new.parallelism > 0;
    let settings = |spec: &v1::ApplicationSpec| {
        let mut settings = spec.settings.clone();
        settings.retain(|key, _| !sets_parallelism || key != PARALLELISM_SETTING);
        settings
    };
    // Only the planner knows which parallelism the script and the settings choose.
    (old.parallelism > 0 && !sets_parallelism)
        || ProfileGrant::single(&old.profile) != ProfileGrant::single(&new.profile)
        || old.properties != new.properties
        || settings(old) != settings(new)
        || checkpoint_fields(old).ne(checkpoint_fields(new))
        || worker_fields(old) != worker_fields(new)
        || old.main_class != new.main_class
        || old.arguments != new.arguments
        || (old.flink_version != new.flink_version && !version.java_sha256().is_empty())
}
