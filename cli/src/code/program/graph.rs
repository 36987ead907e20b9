//! Makes Weir's job graph from the description of a Flink job. Pure.

use weir_common::key_group::{DEFAULT_KEY_GROUPS, MAX_KEY_GROUPS};
use weir_common::settings::{
    CHECKPOINT_INTERVAL, FIXED_DELAY_ATTEMPTS, IGNORE_UNCLAIMED_STATE, PARALLELISM,
    RESTART_STRATEGY, RESTORE_PATH,
};
use weir_proto::jvm::{JobDescription, PlannedOperator, PlannedVertex, Restore};
use weir_proto::v1::{self, Partitioning};
use weir_sql::SessionOptions;

use super::settings::Settings;

const COLLECT_INTERVAL: &str = "1 s";
/// The job manager's limit.
pub const RETAINED_MAX: u32 = 1000;
const BOUNDED_JOB_RESTARTS: &str = "3";

/// `settings` are those that `main()` was started with. `local`: the job runs in this process.
pub fn build(
    job: &JobDescription,
    mut hosted: v1::HostedJob,
    settings: &Settings,
    local: bool,
) -> anyhow::Result<v1::JobGraph> {
    let options = options(job, settings, local)?;
    hosted.batch = job.batch;
    hosted.flink_savepoint = job.restore.as_ref().and_then(|restore| {
        Some(v1::FlinkSavepoint {
            checkpoint_id: restore.flink_checkpoint_id?,
            path: restore.path.clone(),
            allow_non_restored_state: restore.allow_non_restored_state,
        })
    });
    let mut checkpoint = options.checkpoint();
    checkpoint.unaligned = false;
    let mut warnings = job.warnings.clone();
    if checkpoint.retained > RETAINED_MAX {
        let wanted = std::mem::replace(&mut checkpoint.retained, RETAINED_MAX);
        warnings.push(format!(
            "Weir retains {RETAINED_MAX} checkpoints, not {wanted}"
        ));
    }
    Ok(v1::JobGraph {
        format_version: weir_proto::JOB_GRAPH_VERSION,
        name: job.name.clone(),
        max_parallelism: default_max_parallelism(&job.vertices),
        vertices: (0..).zip(&job.vertices).map(vertex).collect(),
        edges: (0..).zip(&job.edges).map(edge).collect(),
        checkpoint: Some(checkpoint),
        restart: Some(options.restart()),
        options: options
            .iter()
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect(),
        bounded: job.bounded,
        adaptive: options.adaptive()?,
        warnings,
        hosted: Some(hosted),
        ..Default::default()
    })
}

/// The settings that Weir applies. The others are in the plan, where Flink's operators read them.
pub fn options(
    job: &JobDescription,
    settings: &Settings,
    local: bool,
) -> anyhow::Result<SessionOptions> {
    let mut options = SessionOptions::default();
    for (key, value) in settings {
        // Flink has accepted them, and knows more keys and values than Weir's SQL planner.
        if !key.starts_with("table.") && key != RESTORE_PATH.key {
            options.set(key, value).ok();
        }
    }
    for (key, value) in &job.settings {
        options.set(key, value)?;
    }
    if job.parallelism > 0 {
        options.set(PARALLELISM.key, &job.parallelism.to_string())?;
    }
    if let Some(restore) = own_restore(job) {
        options.set(RESTORE_PATH.key, &restore.path)?;
        let is_allowed = restore.allow_non_restored_state.to_string();
        options.set(IGNORE_UNCLAIMED_STATE.key, &is_allowed)?;
    }
    // collect() shows a row only after the next checkpoint.
    if job.default_interval && job.collects && !job.batch {
        options.set(CHECKPOINT_INTERVAL.key, COLLECT_INTERVAL)?;
    }
    // On Flink this job would have no checkpoints, and its failure would reach the caller.
    if job.default_interval && options.get(RESTART_STRATEGY.key).is_none() {
        if local {
            options.set(RESTART_STRATEGY.key, "none")?;
        } else if job.bounded {
            options.set(RESTART_STRATEGY.key, "fixed-delay")?;
            options.set(FIXED_DELAY_ATTEMPTS.key, BOUNDED_JOB_RESTARTS)?;
        }
    }
    Ok(options)
}

/// The snapshot that the job starts from, unless Flink wrote it.
pub fn own_restore(job: &JobDescription) -> Option<&Restore> {
    job.restore
        .as_ref()
        .filter(|restore| restore.flink_checkpoint_id.is_none())
}

/// Flink's rule, for the vertices without a maximum of their own. If there are none, the largest maximum.
fn default_max_parallelism(vertices: &[PlannedVertex]) -> u32 {
    let without = vertices.iter().filter(|vertex| vertex.max_parallelism == 0);
    let widths = without.map(|vertex| vertex.parallelism.min(MAX_KEY_GROUPS));
    let maxima = vertices.iter().map(|vertex| vertex.max_parallelism);
    match widths.max() {
        Some(parallelism) => (parallelism + parallelism / 2)
            .next_power_of_two()
            .clamp(DEFAULT_KEY_GROUPS, MAX_KEY_GROUPS),
        None => maxima.max().unwrap_or(1),
    }
}

fn vertex((id, vertex): (u32, &PlannedVertex)) -> v1::Vertex {
    v1::Vertex {
        id,
        name: vertex.name.clone(),
        parallelism: vertex.parallelism,
        chain: vertex.operators.iter().map(operator).collect(),
        fixed_parallelism: vertex.non_parallel,
        own_parallelism: vertex.explicit_parallelism && !vertex.non_parallel,
        max_parallelism: vertex.max_parallelism,
        flink_id: vertex.id.clone(),
    }
}

fn operator(operator: &PlannedOperator) -> v1::Operator {
    v1::Operator {
        uid: operator.id.clone(),
        name: operator.name.clone(),
        lineage: operator.uid_hash.clone(),
        kind: operator.traits.clone().map(v1::operator::Kind::Hosted),
        ..Default::default()
    }
}

fn edge((id, edge): (u32, &v1::JarEdge)) -> v1::Edge {
    let partitioning = match (edge.forward, edge.pointwise) {
        (true, _) => Partitioning::Forward,
        (false, true) => Partitioning::Pointwise,
        (false, false) => Partitioning::AllToAll,
    };
    v1::Edge {
        id,
        source_vertex: edge.source,
        source_output: edge.output,
        target_vertex: edge.target,
        target_input: edge.input,
        partitioning: partitioning.into(),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(job: &JobDescription, local: bool) -> v1::JobGraph {
        build(job, v1::HostedJob::default(), &Settings::new(), local).unwrap()
    }

    #[test]
    fn default_checkpoints_do_not_hide_a_failure_behind_endless_restarts() {
        let attempts = |default_interval, bounded, local| {
            let interval = (
                "execution.checkpointing.interval".to_owned(),
                "60000 ms".to_owned(),
            );
            let job = JobDescription {
                default_interval,
                bounded,
                settings: [interval].into(),
                ..Default::default()
            };
            graph(&job, local).restart.unwrap().max_attempts
        };
        assert_eq!(attempts(true, false, true), 0);
        assert_eq!(attempts(true, true, false), 3);
        assert_eq!(attempts(true, false, false), u32::MAX);
        assert_eq!(attempts(false, true, true), u32::MAX);
    }

    #[test]
    fn the_default_max_parallelism_ignores_vertices_with_their_own() {
        let max = |vertices: &[(u32, u32)]| {
            let vertices = vertices
                .iter()
                .map(|&(parallelism, max_parallelism)| PlannedVertex {
                    parallelism,
                    max_parallelism,
                    ..Default::default()
                });
            default_max_parallelism(&vertices.collect::<Vec<_>>())
        };
        assert_eq!(max(&[(85, 0), (200, 1024)]), 128);
        assert_eq!(max(&[(86, 0), (1, 1)]), 256);
        assert_eq!(max(&[(1, 1), (2, 12)]), 12);
    }
}
