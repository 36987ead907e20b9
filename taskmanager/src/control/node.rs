//! The state that the task manager's services and background tasks share.

use std::sync::Arc;

use parking_lot::Mutex;
use weir_dataflow::Result;

use super::drain::Drain;
use super::fence::Fences;
use super::inspection::Inspections;
use crate::runtime::jobs::Jobs;
use crate::runtime::resources::options::TaskManagerOptions;
use crate::runtime::resources::{Identity, Resources};

pub struct Node {
    pub resources: Arc<Resources>,
    pub jobs: Arc<Jobs>,
    /// Refuses the commands of former leaders and attempts.
    pub fences: Mutex<Fences>,
    pub drain: Drain,
    pub inspections: Inspections,
}

impl Node {
    /// Allocates the memory and starts the slots.
    pub fn new(options: TaskManagerOptions, identity: Identity) -> Result<Arc<Self>> {
        let fences = Mutex::new(Fences::new(options.cluster_id.clone()));
        let resources = Resources::new(options, identity)?;
        Ok(Arc::new(Self {
            jobs: Jobs::new(Arc::clone(&resources)),
            resources,
            fences,
            drain: Drain::default(),
            inspections: Inspections::default(),
        }))
    }

    pub fn run_until_shutdown(&self, work: impl Future<Output = ()> + Send + 'static) {
        let work = self
            .resources
            .shutdown
            .clone()
            .run_until_cancelled_owned(work);
        self.resources.tracker.spawn(work);
    }
}
