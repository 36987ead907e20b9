//! Explains why a stage continues no operator of the snapshot, in terms of the edit.

use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::Context;
use super::previous::Old;
use crate::meaning::decode;
use crate::stage::Stage;
use crate::subject::Subject;
use crate::wording::spelled_out;

/// The operator of the snapshot that had the same inputs and sinks, and what is different now.
pub(super) fn replaced<'a>(
    context: &Context<'a>,
    stage: &Stage<'_>,
    new: &v1::OperatorDescription,
) -> Option<(&'a Old<'a>, String)> {
    let (subject, sinks) = (Subject::of(stage).ok()?, context.flow.sinks(stage.index));
    let has_same_input = |old: &Old<'_>| {
        let mut feeds = stage.feeds();
        feeds.any(|(_, is)| (old.stage.feeds()).any(|(_, was)| context.has_same_start(is, was)))
    };
    let mut olds = context.unmatched().filter(|old| {
        old.description.kind == new.kind
            && !context.paired.contains(old.uid())
            && !old.sinks.is_disjoint(&sinks)
            && has_same_input(old)
    });
    let label = match &stage.kind {
        Kind::WindowAggregate(_) => "window",
        Kind::Rank(_) | Kind::WindowRank(_) | Kind::Sort(_) => "order",
        _ if stage.inputs.len() > 1 => "type",
        _ => "definition",
    };
    olds.find_map(|old| {
        let was = spelled_out(&old.description.detail, &old.stage);
        let is = spelled_out(&new.detail, stage);
        let parts = old.subject.parts.iter().zip(&subject.parts);
        let parts = parts.map(|((label, was), (_, is))| (*label, was.text(), is.text()));
        // The detail can repeat a part.
        let mut all = parts.chain([(label, was.as_str(), is.as_str())]);
        let (label, was, is) = all.find(|(_, was, is)| was != is)?;
        Some((old, format!("its {label} was [{was}] and is now [{is}]")))
    })
}

/// Names a sink at or after the stage whose PRIMARY KEY has other columns.
pub(super) fn changed_sink_key(context: &Context<'_>, stage: &Stage<'_>) -> Option<String> {
    let key = |sink: &v1::Sink| {
        let schema = decode(&sink.schema).ok()?;
        let columns = sink.primary_key.iter();
        let fields = columns.filter_map(|column| schema.fields().get(*column as usize));
        Some(Vec::from_iter(fields.map(|field| field.name().as_str())).join(", "))
    };
    context.flow.downstream(stage.index).find_map(|operator| {
        let Some(Kind::Sink(new)) = &operator.kind else {
            return None;
        };
        let mut olds = context.previous.stages.iter();
        let old = olds.find_map(|old| match &old.stage.kind {
            Kind::Sink(old) if old.table == new.table => Some(old),
            _ => None,
        })?;
        let (was, is, table) = (key(old)?, key(new)?, &new.table);
        (was != is)
            .then(|| format!("the PRIMARY KEY of table '{table}' was ({was}) and is now ({is})"))
    })
}
