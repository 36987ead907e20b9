//! Compares the filters before a sink with those before the materializer that releases before 0.2.0 planned for it.
//!
//! The snapshot has only the materializer's lineage, a hash. This repeats the planner's computation of it for the job's filters.

use std::collections::BTreeSet;

use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use xxhash_rust::xxh3::xxh3_128;

use crate::flow::Flow;
use crate::stage::Stage;
use crate::text::conjuncts;

/// `None` if that cannot be told.
pub(super) fn has_same_filters(
    flow: &Flow<'_>,
    stage: &Stage<'_>,
    materializer: &v1::OperatorDescription,
) -> Option<bool> {
    let (Kind::Sink(sink), [input]) = (&stage.kind, stage.inputs.as_slice()) else {
        return None;
    };
    let mut conditions = BTreeSet::new();
    let mut at = flow.only_input(stage.index)?;
    loop {
        let kind = flow.operator(at).kind.as_ref()?;
        let is_passed = matches!(kind, Kind::Calc(_) | Kind::PythonCalc(_));
        let before = flow.only_input(at).filter(|_| is_passed);
        let filter = match kind {
            Kind::Calc(calc) if before.is_some() => calc.filter.as_ref(),
            Kind::Source(source) => source.filter.as_ref(),
            _ => None,
        };
        conditions.extend(
            filter
                .into_iter()
                .flat_map(|filter| conjuncts(&filter.text)),
        );
        let Some(before) = before else { break };
        at = before;
    }
    let lineage = |head: &str, input: &str| {
        let mut lines = vec![format!("{head}\n0 {input}")];
        lines.extend(
            conditions
                .iter()
                .map(|condition| format!("where {condition}")),
        );
        format!("{:032x}", xxh3_128(lines.join("\n").as_bytes()))
    };
    let keys = sink
        .primary_key
        .iter()
        .filter_map(|column| input.fields.get(*column as usize));
    let keys = Vec::from_iter(keys.map(|field| field.name().as_str())).join(", ");
    let (head, from) = (
        format!("GroupAggregate\ngroupBy=[{keys}], "),
        flow.operator(at),
    );
    if lineage(&head, &from.lineage) == materializer.lineage
        || lineage(&head, &from.unfiltered_lineage) == materializer.unfiltered_lineage
    {
        return Some(true);
    }
    // The sink's own lineage shows whether these are the conditions as the planner has them.
    let own = format!("{}\n{} {}", stage.operator.name, sink.table, sink.connector);
    (!materializer.lineage.is_empty() && lineage(&own, &from.lineage) == stage.operator.lineage)
        .then_some(false)
}
