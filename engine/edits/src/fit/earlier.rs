//! The remedies for state that an earlier release has planned in another way.

use weir_common::problem::{Action, Remedy};
use weir_common::settings::{CDC_EVENTS_DUPLICATE, NON_DETERMINISTIC_UPDATES};
use weir_layout::compare::Refusal;
use weir_layout::describe::find;
use weir_layout::tables::BATCH_DETAIL;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, BatchPlan};

use super::parts::lost;
use crate::matching::Matching;
use crate::upgrade::{may_need_earlier_batch_plan, needs_counted_subqueries};

/// Asks for [`BatchPlan::CountedSubqueries`] if the snapshot has the state of its operators.
pub(super) fn refuse_uncounted_subquery(
    graph: &v1::JobGraph,
    manifest: &v1::Manifest,
) -> Result<(), Refusal> {
    if needs_counted_subqueries(graph, manifest) {
        return Err(format!(
            "the state is from a job that counts the rows of its subqueries, which new jobs no \
             longer do; to restore it, {}",
            plan_updates()
        ));
    }
    Ok(())
}

/// Asks for the next `BatchPlan` if that may take one of the `lost` parts. They are not dropped, because the query may be unchanged.
pub(super) fn refuse_batch_plan(
    graph: &v1::JobGraph,
    manifest: &v1::Manifest,
    matching: &Matching,
    wanted: &[v1::OperatorDescription],
) -> Result<(), Refusal> {
    let mut lost = lost(manifest, matching);
    let starts_batch_over = wanted
        .iter()
        .any(|new| new.detail == BATCH_DETAIL && matching.predecessor(&new.operator_uid).is_none());
    let is_streaming_over = |part: &&v1::OperatorSnapshot| {
        find(&manifest.descriptions, &part.operator_uid).is_some_and(|old| {
            matches!(old.kind.as_str(), "over-aggregate" | "rank") && old.detail != BATCH_DETAIL
        })
    };
    let is_regular_subquery = |part: &&v1::OperatorSnapshot| {
        let old = find(&manifest.descriptions, &part.operator_uid);
        part.operator_name == "Join"
            && old.is_none_or(|old| matches!(old.detail.as_str(), "SEMI" | "ANTI"))
    };
    let part = match graph.batch_plan() {
        _ if !may_need_earlier_batch_plan(graph, manifest) => None,
        _ if graph.has_interval_subquery() => lost.find(is_regular_subquery),
        BatchPlan::Final | BatchPlan::CountedSubqueries => lost.next(),
        BatchPlan::Updating if starts_batch_over => lost.find(is_streaming_over),
        BatchPlan::Updating | BatchPlan::StreamingOver => None,
    };
    part.map_or(Ok(()), |part| {
        Err(format!(
            "the state of operator '{}' (uid {}) is from a job whose operators update their \
             results, which batch jobs and EXISTS with time bounds no longer do; to restore it, {}",
            part.operator_name,
            part.operator_uid,
            plan_updates()
        ))
    })
}

pub(super) fn plan_updates() -> Remedy {
    Action::PlanUpdates.worded("submit or deploy its SQL script with this snapshot")
}

/// Until release 0.3.0, change events were not normalized by default, so an unchanged script can have a new operator.
pub(super) fn add_normalization(
    refusal: Refusal,
    graph: &v1::JobGraph,
    matching: &Matching,
) -> Refusal {
    let mut operators = graph.operators();
    let is_new = |operator: &v1::Operator| {
        matches!(&operator.kind, Some(Kind::ChangelogNormalize(spec)) if spec.captured)
            && matching.predecessor(&operator.uid).is_none()
    };
    if !matching.is_before_0_4
        || CDC_EVENTS_DUPLICATE.get(&graph.options).is_some()
        || !operators.any(is_new)
    {
        return refusal;
    }
    format!(
        "{refusal}\nchange events with a PRIMARY KEY are normalized, which needs their earlier rows; if the \
         state is from a plan without that, such as one of Weir 0.3.0, keep the plan with '{CDC_EVENTS_DUPLICATE}' = 'false'"
    )
}

/// Earlier releases planned some queries incorrectly, so an unchanged script can have other operators now.
pub(super) fn add_migration(
    mut refusal: Refusal,
    graph: &v1::JobGraph,
    matching: &Matching,
) -> Refusal {
    if !matching.has_graph {
        refusal += "\nthe snapshot is from a release before 0.4.0 and has no plan to compare an edit with; restore it with the \
                    unchanged script first, and edit from a new snapshot";
    }
    let release = match (matching.is_before_0_4, matching.is_before_0_5) {
        (true, _) => "0.3.0, or the release that planned the job,",
        (_, true) => "0.4.0",
        _ => return refusal,
    };
    let operators = graph.operators();
    let mut kinds = operators.flat_map(|operator| &operator.kind);
    // Release 0.3.0 stored no looked-up rows.
    let other_way =
        if matching.is_before_0_4 && kinds.any(|kind| matches!(kind, Kind::LookupJoin(_))) {
            format!("setting '{NON_DETERMINISTIC_UPDATES}' to 'IGNORE', or by ")
        } else {
            String::new()
        };
    format!(
        "{refusal}\nif the script is unchanged, this release plans it differently to correct its results, and a backfill applies that; \
         an application keeps its stored plan until then, and another job keeps all state and the old behavior by {other_way}running \
         COMPILE PLAN with {release} and starting that plan from the snapshot"
    )
}
