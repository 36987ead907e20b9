//! Recognizes the part files that a job writes into a directory that it also reads.
//!
//! A bounded source lists its directory again after each restore, and would otherwise read the job's output as input.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use weir_connectors_api::{SourceContext, paths_overlap};

use super::part::PartName;

/// The sinks, as in the names of part files, whose files a source skips.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct OwnOutput(BTreeSet<u64>);

impl OwnOutput {
    /// The job's sinks that write to `path`.
    pub(super) fn of(path: &str, context: &SourceContext) -> Self {
        let overlapping = context.sinks.iter().filter(|(_, sink)| {
            let written = sink.options.get("path");
            sink.connector == "filesystem" && written.is_some_and(|it| paths_overlap(it, path))
        });
        let sinks = overlapping.map(|(uid, _)| PartName::sink_of(&context.info.job, uid));
        Self(sinks.collect())
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, path: &str) -> bool {
        PartName::of_path(path).is_some_and(|part| self.0.contains(&part.sink))
    }
}
