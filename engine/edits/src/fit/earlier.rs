//! The remedies for state that an earlier release has planned in another way.

use weir_common::problem::{Action, Remedy};
use weir_common::settings::{CDC_EVENTS_DUPLICATE, NON_DETERMINISTIC_UPDATES, UPSERT_MATERIALIZE};
use weir_dataflow::schema::decode_schema;
use weir_layout::compare::Refusal;
use weir_layout::describe::find;
use weir_layout::tables::{BATCH_DETAIL, PACKED_ROW};
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, BatchPlan};

use crate::matching::Matching;
use crate::upgrade::may_need_earlier_batch_plan;

/// Asks for the next `BatchPlan` if that may take one of the `lost` parts. They are not dropped, because the query may be unchanged.
pub(super) fn refuse_batch_plan<'a>(
    graph: &v1::JobGraph,
    manifest: &v1::Manifest,
    matching: &Matching,
    wanted: &[v1::OperatorDescription],
    mut lost: impl Iterator<Item = &'a v1::OperatorSnapshot>,
) -> Result<(), Refusal> {
    let starts_batch_over = wanted
        .iter()
        .any(|new| new.detail == BATCH_DETAIL && matching.predecessor(&new.operator_uid).is_none());
    let is_streaming_over = |part: &&v1::OperatorSnapshot| {
        find(&manifest.descriptions, &part.operator_uid).is_some_and(|old| {
            matches!(old.kind.as_str(), "over-aggregate" | "rank") && old.detail != BATCH_DETAIL
        })
    };
    let part = match graph.batch_plan() {
        _ if !may_need_earlier_batch_plan(graph, manifest) => None,
        BatchPlan::Final => lost.next(),
        BatchPlan::Updating if starts_batch_over => lost.find(is_streaming_over),
        BatchPlan::Updating | BatchPlan::StreamingOver => None,
    };
    part.map_or(Ok(()), |part| {
        Err(format!(
            "the state of operator '{}' (uid {}) is from a job whose operators update their \
             results, which those of batch jobs no longer do; to restore it, {}",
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
    let mut operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let is_new = |operator: &v1::Operator| {
        matches!(&operator.kind, Some(Kind::ChangelogNormalize(spec)) if spec.captured)
            && matching.predecessor(&operator.uid).is_none()
    };
    if CDC_EVENTS_DUPLICATE.get(&graph.options).is_some() || !operators.any(is_new) {
        return refusal;
    }
    format!(
        "{refusal}\nchange events with a PRIMARY KEY are normalized, which needs their earlier rows; if the \
         state is from a plan without that, such as one of Weir 0.3.0, keep the plan with '{CDC_EVENTS_DUPLICATE}' = 'false'"
    )
}

/// Earlier releases planned some queries incorrectly, so an unchanged script can have other operators now.
pub(super) fn add_migration(
    refusal: Refusal,
    graph: &v1::JobGraph,
    manifest: &v1::Manifest,
    matching: &Matching,
) -> Refusal {
    if !matching.is_earlier {
        return refusal;
    }
    let mut untaken = (manifest.descriptions.iter())
        .filter(|old| matching.successor(&old.operator_uid).is_none());
    let operators = || graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let is_new = |operator: &&v1::Operator| matching.predecessor(&operator.uid).is_none();
    let has_new = |is: fn(&v1::Operator) -> bool| operators().filter(is_new).any(is);
    let stores_rows =
        has_new(|it| matches!(&it.kind, Some(Kind::ChangelogNormalize(spec)) if !spec.captured));
    let looks_up = operators().any(|it| matches!(it.kind, Some(Kind::LookupJoin(_))));
    let correction = |cause: &str, other_way: &str| {
        format!(
            "if the script is unchanged since Weir 0.3.0, which {cause}, a backfill corrects its results; keep all state \
             and the old behavior by {other_way}running COMPILE PLAN with 0.3.0 and starting that plan from the snapshot"
        )
    };
    let remedy = if stores_rows && looks_up {
        let other_way = format!("setting '{NON_DETERMINISTIC_UPDATES}' to 'IGNORE', or by ");
        correction("stored no looked-up rows", &other_way)
    } else if has_new(joins_correlated_subquery) {
        correction(
            "lost the results of correlated aggregates without a match",
            "",
        )
    } else if !matching.has_graph
        && untaken.any(|old| {
            old.tables
                .iter()
                .any(|table| table.name.contains(PACKED_ROW))
        })
    {
        format!(
            "Weir 0.1.0 kept the rows of more sinks; if its script is unchanged, set '{UPSERT_MATERIALIZE}' to 'FORCE'"
        )
    } else {
        "if the script is unchanged, keep all state by running COMPILE PLAN with the release that planned the job, and \
         starting that plan from the snapshot"
            .to_owned()
    };
    if matching.has_graph {
        return format!("{refusal}\n{remedy}");
    }
    format!(
        "{refusal}\nthe snapshot is from a release before 0.4.0 and has no plan to compare an edit with; restore it with the \
         unchanged script first, and edit from a new snapshot\n{remedy}"
    )
}

/// UIDs keep the names of the columns that a correlation reads from changing.
fn joins_correlated_subquery(operator: &v1::Operator) -> bool {
    matches!(operator.kind, Some(Kind::Join(_)))
        && decode_schema(&operator.output_schema).is_ok_and(|schema| {
            let mut fields = schema.fields().iter();
            fields.any(|field| field.name().starts_with("$outer"))
        })
}
