//! Explains why a stage continues no operator of the snapshot, in terms of the edit.

use weir_layout::describe::find;
use weir_layout::wording::spelled_out;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::Context;
use crate::identity::position;
use crate::stage::Stage;

/// The operator of the snapshot that had the same inputs and sinks, and what is different now.
pub(super) fn replaced<'a>(
    context: &Context<'a>,
    stage: &Stage<'_>,
    new: &v1::OperatorDescription,
) -> Option<(&'a str, String)> {
    let own = new.definition.as_ref()?;
    let mut olds = context
        .unmatched()
        .filter(|old| old.kind == new.kind && !context.paired.contains(old.operator_uid.as_str()));
    olds.find_map(|old| {
        let definition = old.definition.as_ref()?;
        let has_same_input = stage.feeds().any(|(_, feed)| {
            let from = context.predecessors.get(&feed.from);
            definition
                .feeds
                .iter()
                .any(|old| from == Some(&old.from_uid.as_str()))
        });
        if !has_same_input || !definition.sinks.iter().any(|sink| own.sinks.contains(sink)) {
            return None;
        }
        Some((
            old.operator_uid.as_str(),
            difference(&stage.kind, &subject(old), &subject(new))?,
        ))
    })
}

fn difference(kind: &Kind, was: &str, is: &str) -> Option<String> {
    // The first parts of a subject.
    let labels: &[&str] = match kind {
        Kind::Rank(_) | Kind::WindowRank(_) => &["order", "partition key", "range of ranks"],
        Kind::GroupAggregate(_) | Kind::WindowAggregate(_) => &["window", "key"],
        Kind::Join(_)
        | Kind::MultiJoin(_)
        | Kind::IntervalJoin(_)
        | Kind::TemporalJoin(_)
        | Kind::WindowJoin(_) => &["type", "condition"],
        _ => &["definition", "key"],
    };
    let parts = labels.iter().zip(was.split("; ").zip(is.split("; ")));
    // The first part can repeat a later one.
    let (label, (was, is)) = parts.filter(|(_, (was, is))| was != is).last()?;
    Some(format!("its {label} was [{was}] and is now [{is}]"))
}

/// With the names of the columns.
fn subject(operator: &v1::OperatorDescription) -> String {
    let Some(definition) = &operator.definition else {
        return String::new();
    };
    let mut text = definition.subject.clone();
    for (number, input) in definition.inputs.iter().enumerate() {
        for (at, name) in input.names.iter().enumerate() {
            text = text.replace(&position(number, at), name);
        }
    }
    spelled_out(&text, operator)
}

/// Names a sink at or after the stage whose PRIMARY KEY has other columns.
pub(super) fn changed_sink_key(context: &Context<'_>, stage: &Stage<'_>) -> Option<String> {
    let key = |sink: &v1::OperatorDefinition| {
        let columns = sink.primary_key.iter();
        let names =
            columns.filter_map(|column| sink.inputs.first()?.names.get(*column as usize).cloned());
        Vec::from_iter(names).join(", ")
    };
    context.flow.downstream(stage.index).find_map(|operator| {
        let new = find(context.wanted, &operator.uid).filter(|new| new.kind == "sink")?;
        let mut olds = context.manifest.descriptions.iter();
        let old = olds.find(|old| old.operator_name == new.operator_name)?;
        let (old, new) = (old.definition.as_ref()?, new.definition.as_ref()?);
        let (was, is) = (key(old), key(new));
        (was != is).then(|| {
            format!(
                "the PRIMARY KEY of table '{}' was ({was}) and is now ({is})",
                new.table
            )
        })
    })
}
