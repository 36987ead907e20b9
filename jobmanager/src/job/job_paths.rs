//! Refuses requests that name a local path which jobs may not use. Task managers check again,
//! because their files and configuration can differ.

use tonic::Status;
use weir_common::config::S3Config;
use weir_common::local_paths::LocalPaths;
use weir_proto::v1;
use weir_snapshot::Store;

use crate::cluster::leadership::Leadership;

/// Checks the tables of a job, and its checkpoint and savepoint directories.
pub async fn check_graph(leader: &Leadership, graph: &v1::JobGraph) -> Result<(), Status> {
    let (graph, connectors) = (graph.clone(), leader.connectors);
    blocking(leader, move |paths| {
        let tables = weir_sql::check_table_paths(&graph, connectors, paths);
        tables.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let checkpoint = graph.checkpoint.unwrap_or_default();
        let directory = &checkpoint.directory;
        check_url(paths, "'execution.checkpointing.dir'", directory)?;
        let directory = &checkpoint.savepoint_directory;
        check_url(paths, "'execution.checkpointing.savepoint-dir'", directory)
    })
    .await
}

/// Checks where a savepoint is written to or read from.
pub async fn check_snapshot(leader: &Leadership, url: &str) -> Result<(), Status> {
    let url = url.to_owned();
    blocking(leader, move |paths| check_url(paths, "savepoint", &url)).await
}

/// An empty or malformed URL is left to the code that opens it.
fn check_url(paths: &LocalPaths, subject: &str, url: &str) -> Result<(), Status> {
    let store = Store::open(url, &S3Config::default()).ok();
    let path = store.as_ref().and_then(Store::local_folder);
    let checked = path.map_or(Ok(()), |path| paths.check_snapshot(path));
    checked.map_err(|error| Status::invalid_argument(format!("{subject}: {error}")))
}

async fn blocking(
    leader: &Leadership,
    check: impl FnOnce(&LocalPaths) -> Result<(), Status> + Send + 'static,
) -> Result<(), Status> {
    let paths = LocalPaths::new(&leader.config);
    let checked = leader.links.threads.run(move || check(&paths)).await;
    checked
        .map_err(|error| Status::internal(format!("the check of local paths failed: {error}")))?
}
