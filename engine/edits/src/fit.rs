//! Whether a job can start from a snapshot. Pure; asked before anything runs.

mod earlier;
mod edit;
mod handover;
mod held;
mod parts;
mod refusals;
#[cfg(test)]
mod tests;

use weir_common::problem::{Action, ErrorCode, Problem};
use weir_connectors_api::ConnectorRegistry;
use weir_layout::compare::Refusal;
use weir_layout::hosted::is_hosted;
use weir_proto::v1;
use weir_proto::v1::edit_verdict::Kind as VerdictKind;

use crate::change::{WAY_TO_DROP, allowances};
use crate::describe::describe;
use crate::hosted;
use crate::matching::{Matching, Scope};
use crate::upgrade::{may_need_earlier_batch_plan, needs_counted_subqueries};
use earlier::{
    add_migration, add_normalization, plan_updates, refuse_batch_plan, refuse_uncounted_subquery,
};
pub use edit::Edit;
use handover::{add_resumed_positions, forget_plan, forget_replaced_sinks, rename_operators};
pub(crate) use parts::has_state;
pub use parts::{REPLAY_UID_PREFIX, involves_hosted_operators};
use refusals::{
    abandoned_output, refuse_abandoned_output, refuse_edited_in_flight, refuse_lost_state,
    refuse_other_job,
};

/// Refuses a snapshot that the graph cannot start from, naming the operator and the column.
/// Otherwise returns the manifest with the UIDs of the operators that take its state.
pub fn fit(
    graph: &v1::JobGraph,
    manifest: v1::Manifest,
    allow_non_restored_state: bool,
    connectors: ConnectorRegistry,
) -> Result<v1::Manifest, Problem> {
    let scope = Scope::All;
    let assigned = assign_state(graph, manifest, allow_non_restored_state, connectors, scope);
    assigned.map(|(manifest, _)| manifest).map_err(problem)
}

/// As [`fit`], but returns what the edit means for the results.
pub fn judge(
    graph: &v1::JobGraph,
    manifest: v1::Manifest,
    allow_non_restored_state: bool,
    connectors: ConnectorRegistry,
) -> Result<Edit, Problem> {
    let scope = Scope::All;
    let assigned = assign_state(graph, manifest, allow_non_restored_state, connectors, scope);
    assigned.map(|(_, edit)| edit).map_err(problem)
}

/// Whether the edit would be exact if no setting, table option or other parameter had changed.
pub fn differs_only_in_parameters(
    graph: &v1::JobGraph,
    manifest: v1::Manifest,
    connectors: ConnectorRegistry,
) -> bool {
    let assigned = assign_state(graph, manifest, false, connectors, Scope::Query);
    let verdict = assigned.ok().and_then(|(_, edit)| edit.verdict);
    verdict.is_some_and(|verdict| verdict.kind() == VerdictKind::Exact)
}

/// Whether the script of a batch job, or one with a subquery, must be planned with its next `BatchPlan` to take the state.
pub fn needs_earlier_batch_plan(
    graph: &v1::JobGraph,
    manifest: &v1::Manifest,
    connectors: ConnectorRegistry,
) -> bool {
    (may_need_earlier_batch_plan(graph, manifest) || needs_counted_subqueries(graph, manifest))
        && judge(graph, manifest.clone(), true, connectors)
            .is_err_and(|problem| problem.offers(Action::PlanUpdates))
}

fn problem(refusal: Refusal) -> Problem {
    let problem = Problem::new(ErrorCode::IncompatibleState, refusal);
    let remedies = allowances().chain([Action::DropState.worded(WAY_TO_DROP), plan_updates()]);
    remedies.fold(problem, Problem::marking)
}

fn assign_state(
    graph: &v1::JobGraph,
    mut manifest: v1::Manifest,
    allow_non_restored_state: bool,
    connectors: ConnectorRegistry,
    scope: Scope,
) -> Result<(v1::Manifest, Edit), Refusal> {
    if graph.hosted.is_some() || is_hosted(&manifest) {
        let fitted = hosted::fit(graph, manifest, allow_non_restored_state)?;
        return Ok((fitted, Edit::default()));
    }
    if manifest.max_parallelism != graph.max_parallelism {
        return Err(format!(
            "the state has max_parallelism {}, the job has {}: set 'pipeline.max-parallelism' to {}",
            manifest.max_parallelism, graph.max_parallelism, manifest.max_parallelism
        ));
    }
    refuse_uncounted_subquery(graph, &manifest)?;
    forget_replaced_sinks(graph, &mut manifest);
    let wanted = describe(graph, connectors).map_err(|error| error.to_string())?;
    let mut matching = Matching::of(graph, &wanted, &manifest, connectors, scope)
        .map_err(|error| error.to_string())?;
    let with_migration = |refusal| add_migration(refusal, graph, &matching);
    refuse_other_job(&manifest, &matching).map_err(with_migration)?;
    refuse_batch_plan(graph, &manifest, &matching, &wanted)?;
    matching.refuse_changed_functions(&manifest)?;
    let abandoned = abandoned_output(graph, &manifest, &matching, connectors);
    let outdated = held::outdated(graph, &manifest, &matching, connectors)
        .map_err(|error| error.to_string())?;
    let excludes_backfill = involves_hosted_operators(graph, &manifest);
    if !allow_non_restored_state {
        held::refuse(&outdated, !excludes_backfill)?;
        refuse_abandoned_output(&abandoned)?;
        refuse_lost_state(graph, &manifest, &matching)
            .map_err(|refusal| add_normalization(refusal, graph, &matching))
            .map_err(with_migration)?;
    }
    let losses = abandoned
        .iter()
        .map(|table| format!("the uncommitted output of table '{table}' is lost"));
    matching.limitations.splice(..0, losses);
    held::forget(outdated, &mut manifest, &mut matching);
    refuse_edited_in_flight(&manifest, &matching)?;
    let edit = Edit::of(&matching, &manifest, excludes_backfill);
    rename_operators(&mut manifest, &matching);
    forget_plan(&mut manifest, &wanted);
    hosted::fit_connectors(graph, &mut manifest)?;
    add_resumed_positions(graph, &mut manifest);
    Ok((manifest, edit))
}
