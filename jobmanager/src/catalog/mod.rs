//! The shared catalog: definitions of tables and views, kept in the Raft log.
//!
//! Clients work out the changes, and job managers store them without parsing any SQL. An update
//! names the revision that it is based on, so concurrent changes cannot overwrite each other.

mod service;
mod state;

use weir_common::local_paths::LocalPaths;
use weir_proto::v1;
use weir_sql::budget::Cancellation;
use weir_sql::{Environment, SharedCatalog};

use crate::leadership::Leadership;
pub use service::Catalogs;
pub use state::apply;

/// What the planner needs to plan a script on this cluster.
pub fn environment(leader: &Leadership, cancellation: Cancellation) -> Environment {
    let record = leader.raft.view().read().catalog.clone();
    Environment {
        cancellation,
        catalog: SharedCatalog::new(v1::GetCatalogResponse {
            revision: record.revision,
            entries: record.entries.clone(),
            ..v1::GetCatalogResponse::default()
        }),
        local_paths: LocalPaths::new(&leader.config),
        python: v1::PythonBundle::default(),
    }
}
