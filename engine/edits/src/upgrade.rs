//! What the snapshots of earlier releases lack, and what follows if those planned the job in another way.

use weir_common::problem::{Action, Remedy};
use weir_common::settings::{CDC_EVENTS_DUPLICATE, NON_DETERMINISTIC_UPDATES, RUNTIME_MODE};
use weir_dataflow::schema::decode_schema;
use weir_layout::compare::Refusal;
use weir_layout::describe::find;
use weir_layout::tables::BATCH_DETAIL;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, BatchPlan};

use crate::matching::Matching;

/// Whether the snapshots of a graph get definitions. Those of version 1 would differ from the ones of its unchanged script, because it
/// does not tell `MATCH_ROWTIME()` from the last time of a match, for example.
pub(crate) fn has_definitions(graph: &v1::JobGraph) -> bool {
    graph.format_version >= 2
}

/// During a rolling upgrade, a replay runs on the task managers that can run both of its plans.
pub(crate) fn version_of_replay(new: &v1::JobGraph, previous: &v1::JobGraph) -> u32 {
    new.format_version.max(previous.format_version)
}

/// Adds the parameters that a snapshot of Weir 0.2.0 lacks. `complete` describes the plan of the job that took it.
pub fn add_parameters(manifest: &mut v1::Manifest, complete: &[v1::OperatorDescription]) {
    for description in &mut manifest.descriptions {
        let known =
            find(complete, &description.operator_uid).and_then(|known| known.definition.as_ref());
        if let (Some(definition), Some(known)) = (&mut description.definition, known)
            && definition.parameters.is_none()
        {
            definition.clone_from(known);
        }
    }
}

/// Whether [`add_parameters`] has anything to add.
pub fn lacks_parameters(manifest: &v1::Manifest) -> bool {
    let mut definitions = manifest
        .descriptions
        .iter()
        .flat_map(|description| &description.definition);
    definitions.any(|definition| definition.parameters.is_none())
}

/// Until release 0.3.0, the operators of a batch job updated their results, and its snapshots had no query time.
pub(crate) fn may_need_earlier_batch_plan(graph: &v1::JobGraph, manifest: &v1::Manifest) -> bool {
    RUNTIME_MODE.get(&graph.options) == "batch" && manifest.query_time_ms.is_none()
}

/// Asks for the next `BatchPlan` if that may take one of the `lost` parts. They are not dropped, because the query may be unchanged.
pub(crate) fn refuse_batch_plan<'a>(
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

pub(crate) fn plan_updates() -> Remedy {
    Action::PlanUpdates.worded("submit or deploy its SQL script with this snapshot")
}

/// Until release 0.3.0, change events were not normalized by default, so an unchanged script can have a new operator.
pub(crate) fn add_normalization(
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

/// Earlier releases planned some queries incorrectly, so an unchanged script can have other operators now. Only the plans of build 3ef1433
/// can be recognized, because they lack the unfiltered lineage. For 0.3.0, the job's new operators decide.
pub(crate) fn add_migration(
    refusal: Refusal,
    graph: &v1::JobGraph,
    manifest: &v1::Manifest,
    matching: &Matching,
) -> Refusal {
    let mut descriptions = manifest.descriptions.iter();
    if descriptions.all(|it| it.unfiltered_lineage.is_empty()) {
        return format!(
            "{refusal}\nthe job was planned by Weir 0.1.0; if the script is unchanged, keep all state by \
             running COMPILE PLAN with 0.1.0 and starting that plan from the snapshot"
        );
    }
    let operators = || graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let is_new = |operator: &&v1::Operator| matching.predecessor(&operator.uid).is_none();
    let has_new = |is: fn(&v1::Operator) -> bool| operators().filter(is_new).any(is);
    let stores_rows =
        has_new(|it| matches!(&it.kind, Some(Kind::ChangelogNormalize(spec)) if !spec.captured));
    let looks_up = operators().any(|it| matches!(it.kind, Some(Kind::LookupJoin(_))));
    let (cause, other_way) = if stores_rows && looks_up {
        (
            "stored no looked-up rows",
            format!("setting '{NON_DETERMINISTIC_UPDATES}' to 'IGNORE', or by "),
        )
    } else if has_new(joins_correlated_subquery) {
        (
            "lost the results of correlated aggregates without a match",
            String::new(),
        )
    } else {
        return refusal;
    };
    format!(
        "{refusal}\nif the script is unchanged since Weir 0.3.0, which {cause}, a backfill corrects its results; keep all state \
         and the old behavior by {other_way}running COMPILE PLAN with 0.3.0 and starting that plan from the snapshot"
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

/// Whether the job had an UNNEST, and none that is known to have emitted every NULL ROW.
pub(crate) fn may_lack_null_rows(manifest: &v1::Manifest) -> bool {
    let definitions = manifest.descriptions.iter().flat_map(|it| &it.definition);
    let feeds = definitions.flat_map(|definition| &definition.feeds);
    let mut steps = feeds.clone().flat_map(|feed| &feed.steps);
    let mut parameters = feeds.flat_map(|feed| &feed.step_parameters);
    steps.any(|step| step.contains("UNNEST("))
        && !parameters.any(|own| own.by_name.contains_key("Unnest.retracts_null_rows"))
}
