//! The tags that a deployment sets, among them the one by which a project knows its applications.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;

use super::api::Api;
use super::definition::Definition;
use crate::project::Project;

/// Its value is the project's ID.
pub const PROJECT: &str = "weir-project";
/// Follows the ID once the application has been stopped for leaving the project.
pub const PRUNED: &str = " (pruned)";

/// Empty if the deployment leaves the tags alone.
#[derive(Default)]
pub struct Tags {
    current: BTreeMap<String, String>,
    pub wanted: BTreeMap<String, String>,
}

/// The ID of the application's project.
pub fn project_of(application: &v1::ApplicationSummary) -> Option<&str> {
    Some(application.tags.get(PROJECT)?.trim_end_matches(PRUNED))
}

pub fn was_pruned(application: &v1::ApplicationSummary) -> bool {
    application
        .tags
        .get(PROJECT)
        .is_some_and(|id| id.ends_with(PRUNED))
}

/// Refuses the application of another project or environment. An environment can use what was deployed without one.
pub fn check_owner(project: &Project, application: &v1::ApplicationSummary) -> Result<(), Problem> {
    let (name, id) = (&application.name, project.id());
    let Some(other) =
        project_of(application).filter(|other| *other != id && *other != project.name)
    else {
        return Ok(());
    };
    let remedy = if other.split('/').next() == Some(&project.name) {
        "choose that environment with --env, or give this one its own 'jobmanager' or 'prefix'"
    } else {
        "rename the application, or set the project's 'name' if it is that project"
    };
    let prefix = project.environment.full_name("");
    let (short, flag) = (name.strip_prefix(&prefix).unwrap_or(name), project.flag());
    let message = format!(
        "application '{name}' belongs to project '{other}', not to '{id}'; {remedy}. \
         To take it over, run `weir app tag {short}{flag} --remove {PROJECT}`"
    );
    Err(Problem::new(ErrorCode::OtherOwner, message))
}

impl Tags {
    pub fn of(
        definition: &Definition,
        existing: Option<&v1::ApplicationSummary>,
    ) -> anyhow::Result<Self> {
        if let Some((project, application)) = definition.project().zip(existing) {
            check_owner(project, application)?;
        }
        let current = existing.map_or_default(|application| application.tags.clone());
        let is_member = definition.is_in_project();
        // Otherwise, only the code is deployed.
        let is_whole = is_member || !definition.is_script() || existing.is_none();
        let declared = definition.fields()?.tags.filter(|_| is_whole);
        ensure!(
            !declared
                .as_ref()
                .is_some_and(|tags| tags.contains_key(PROJECT)),
            "{}: tags: only Weir sets '{PROJECT}'; remove it",
            definition.path.display()
        );
        let mut wanted = declared.unwrap_or_else(|| current.clone());
        let project = definition.project().filter(|_| is_member);
        let id = project.map(Project::id).or(current.get(PROJECT).cloned());
        wanted.extend(id.map(|id| (PROJECT.to_owned(), id)));
        Ok(Self { current, wanted })
    }

    pub fn changes(&self) -> Vec<v1::FieldChange> {
        let mut keys = BTreeSet::from_iter(self.current.keys().chain(self.wanted.keys()));
        keys.retain(|key| self.current.get(*key) != self.wanted.get(*key));
        let change = |key: &String| v1::FieldChange {
            field: format!("tags.{key}"),
            old_value: self.current.get(key).cloned(),
            new_value: self.wanted.get(key).cloned(),
        };
        keys.into_iter().map(change).collect()
    }

    /// A deployment only adds tags.
    pub async fn remove_others(&self, api: &Api, name: &str) -> anyhow::Result<()> {
        let is_unwanted = |key: &&String| !self.wanted.contains_key(*key);
        let request = v1::UpdateMetadataRequest {
            name: name.to_owned(),
            remove_tags: self.current.keys().filter(is_unwanted).cloned().collect(),
            ..Default::default()
        };
        if !request.remove_tags.is_empty() {
            api.update_metadata(request).await?;
        }
        Ok(())
    }
}
