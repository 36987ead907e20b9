//! Checks the local paths that the tables of a job name.

use weir_common::local_paths::LocalPaths;
use weir_proto::v1::JobGraph;
use weir_proto::v1::operator::Kind;

use crate::error::{Result, SqlError};

/// Works on the graph, so that it also covers compiled plans and submitted graphs. Blocks.
///
/// # Errors
/// The first path that is not allowed, with its table and option.
pub fn check_table_paths(graph: &JobGraph, paths: &LocalPaths) -> Result<()> {
    for operator in graph.vertices.iter().flat_map(|vertex| &vertex.chain) {
        let (table, connector, options) = match &operator.kind {
            Some(Kind::Source(it)) => (&it.table, &it.connector, &it.options),
            Some(Kind::Sink(it)) => (&it.table, &it.connector, &it.options),
            Some(Kind::LookupJoin(join)) => match &join.table {
                Some(it) => (&it.table, &it.connector, &it.options),
                None => continue,
            },
            _ => continue,
        };
        weir_connectors::check_table_paths(connector, options, paths)
            .map_err(|error| SqlError::new(format!("table '{table}': {error}")))?;
    }
    Ok(())
}
