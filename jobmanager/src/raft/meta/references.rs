//! Which stored state an application or a job could still start from. Every deletion of state asks here first.

use weir_application::reconcile::{RecordExt as _, layout};

use super::MetaState;
use super::view::has_ended;

/// A checkpoint or savepoint that must not be deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    /// Such as "application 'orders'".
    pub user: String,
    /// As the user has spelled it.
    pub location: String,
    /// Its job runs, so the reference ends with the first checkpoint.
    pub is_running: bool,
}

impl MetaState {
    /// The references into a directory, except those of the application `ignored`.
    pub fn references(&self, directory: &str, ignored: Option<&str>) -> Vec<Reference> {
        let mut references = Vec::new();
        for record in self
            .applications()
            .filter(|record| Some(record.name.as_str()) != ignored && !record.is_removing())
        {
            let inside = record
                .start_locations()
                .filter(|location| layout::contains(directory, location));
            references.extend(inside.map(|location| Reference {
                user: format!("application '{}'", record.name),
                location: location.to_owned(),
                is_running: record.state().job_active,
            }));
        }
        let starting = self.jobs().filter(|job| {
            job.application.is_empty() && !has_ended(job.state()) && job.checkpoints.is_empty()
        });
        let inside = starting.filter(|job| layout::contains(directory, &job.from_savepoint));
        references.extend(inside.map(|job| Reference {
            user: format!("job {}", job.job_id),
            location: job.from_savepoint.clone(),
            is_running: true,
        }));
        references
    }
}
