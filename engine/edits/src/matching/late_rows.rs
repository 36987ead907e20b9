//! Follows edits that change which rows are late to the operators that have already passed these rows' times.

use arrow::temporal_conversions::timestamp_ms_to_datetime;
use weir_dataflow::state::{EVENT_TIME_LIST, LATENESS_LIST, event_time};
use weir_proto::v1::operator::Kind;

use super::previous::Old;
use super::{Context, Findings};
use crate::stage::Stage;

/// Whether an operator drops rows that are older than its watermark.
pub(super) fn waits_for_time(kind: &Kind) -> bool {
    !matches!(
        kind,
        Kind::Source(_)
            | Kind::Sink(_)
            | Kind::ChangelogNormalize(_)
            | Kind::GroupAggregate(_)
            | Kind::Join(_)
            | Kind::MultiJoin(_)
            | Kind::Rank(_)
    )
}

/// `old` is the operator whose state the stage takes.
pub(super) fn follow(
    context: &mut Context<'_>,
    stage: &Stage<'_>,
    old: Option<&Old<'_>>,
    findings: &mut Findings,
) {
    let mut reasons = std::mem::take(&mut findings.late_rows);
    let inherited = stage
        .feeds()
        .filter_map(|(_, feed)| context.late_rows.get(&feed.from));
    reasons.extend(inherited.flatten().cloned());
    let Some(old) = old.filter(|_| waits_for_time(&stage.kind)) else {
        context.late_rows.insert(stage.index, reasons);
        return;
    };
    let lists = (context.manifest.operators.iter())
        .filter(|part| part.operator_uid == old.uid())
        .flat_map(|part| &part.states);
    let [was, is] = [&old.stage.kind, &stage.kind].map(|kind| match kind {
        Kind::WindowAggregate(spec) => spec.firing.map(|firing| firing.allowed_lateness_ms),
        _ => None,
    });
    // State that is derived from a running job's plan has no lists at all.
    let names = Vec::from_iter(lists.clone().map(|list| list.name.as_str()));
    if was < is && !names.is_empty() && !names.contains(&LATENESS_LIST) {
        findings.object("its allowed lateness is higher, and the state of Weir 0.2.0 does not say which windows were removed, unless the unchanged job runs first");
    }
    let times = lists.filter(|list| list.name == EVENT_TIME_LIST);
    let time = event_time(times.flat_map(|list| &list.items)).and_then(timestamp_ms_to_datetime);
    let time = time.map_or_else(
        || "its watermark at the switch".to_owned(),
        |time| format!("event time {time}"),
    );
    let name = &stage.operator.name;
    findings.limitations.extend(reasons.iter().map(|reason| {
        format!("the results of '{name}' are exact only after {time}, because {reason}")
    }));
}
