//! Runs the SQL planner with this cluster's catalog.

use weir_common::config::ProfileGrant;
use weir_common::local_paths::LocalPaths;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_sql::budget::Cancellation;
use weir_sql::{Environment, SharedCatalog};

use crate::job::Jobs;

/// Plans on a blocking thread. When the client disconnects, this future is dropped, which stops it.
pub async fn plan_in_background<T: Send + 'static>(
    jobs: &Jobs,
    grant: &ProfileGrant,
    plan: impl FnOnce(Environment) -> weir_sql::Result<T> + Send + 'static,
) -> Result<T, Problem> {
    let cancellation = Cancellation::default();
    let _guard = CancelOnDrop(cancellation.clone());
    let environment = environment(jobs, grant, cancellation.clone());
    let plan = move || {
        let planned = plan(environment);
        if planned.is_err() && cancellation.is_cancelled() {
            tracing::info!("stopped planning a script, because its client disconnected");
        }
        planned
    };
    jobs.env
        .threads
        .run(plan)
        .await
        .map_err(|error| Problem::new(ErrorCode::Internal, format!("the planner failed: {error}")))?
        .map_err(Problem::from)
}

struct CancelOnDrop(Cancellation);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// What the planner needs to plan a script on this cluster.
fn environment(jobs: &Jobs, grant: &ProfileGrant, cancellation: Cancellation) -> Environment {
    let record = jobs.term.view().catalog.clone();
    Environment {
        cancellation,
        has_hosted_state: false,
        batch_plan: v1::BatchPlan::Final,
        catalog: SharedCatalog::new(v1::GetCatalogResponse {
            revision: record.revision,
            entries: (record.entries.iter())
                .filter(|entry| is_shown(jobs, grant, &entry.name))
                .cloned()
                .collect(),
            ..v1::GetCatalogResponse::default()
        }),
        local_paths: LocalPaths::of_grant(&jobs.env.config, grant),
        python: v1::PythonBundle::default(),
        java: None,
        java_functions: Vec::new(),
    }
}

/// Whether the entry of the shared catalog with this full name belongs to one of the profiles.
pub fn is_shown(jobs: &Jobs, grant: &ProfileGrant, name: &[String]) -> bool {
    let catalog = name.first().map_or("", String::as_str);
    jobs.env.config.profiles.shows_catalog(grant, catalog)
}
