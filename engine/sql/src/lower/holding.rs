//! Decides which operators hold their failing rows. See `Holding` in `graph.proto`.

use weir_dataflow::RowKind;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::Lowering;
use super::dead_letters::{aggregation_of, reaches_padding};
use super::identity::meaning;
use crate::rel::operator::{Node, NodeId};

impl Lowering<'_> {
    /// This step must follow the decision about `-U` rows.
    pub(super) fn settle_holding(&mut self) {
        let has_history = histories(&self.nodes);
        let mut emits_upserts = Vec::with_capacity(self.nodes.len());
        for (id, has_history) in has_history.into_iter().enumerate() {
            let node = &self.nodes[id];
            let reads_upserts = match &node.kind {
                Kind::Source(_) => node.input_key.is_some(),
                _ => node.inputs.iter().any(|input| emits_upserts[input.from]),
            };
            emits_upserts.push(node.updating && lacks_update_before(&node.kind, reads_upserts));
            if !has_history {
                self.nodes[id].holding = holding(id, &self.nodes, reads_upserts);
            }
        }
    }
}

/// Returns for each node whether its rows matter even after they are retracted: as a row of TO_CHANGELOG, or as a version in a temporal join.
fn histories(nodes: &[Node]) -> Vec<bool> {
    let mut has_history = vec![false; nodes.len()];
    for (id, node) in nodes.iter().enumerate().rev() {
        for input in &node.inputs {
            let is_recorded = match &node.kind {
                Kind::ChangelogConversion(conversion) => !conversion.from_codes,
                Kind::TemporalJoin(_) if input.target == 1 => true,
                _ => has_history[id],
            };
            has_history[input.from] |= is_recorded && nodes[input.from].updating;
        }
    }
    has_history
}

/// The changes of a table that is read by key count as such, because their old rows may have only that key.
fn lacks_update_before(kind: &Kind, reads_upserts: bool) -> bool {
    match kind {
        Kind::Source(_) | Kind::Calc(_) | Kind::PythonCalc(_) => reads_upserts,
        Kind::GroupAggregate(spec) => !spec.emit_update_before,
        Kind::WindowAggregate(spec) => spec.firing.is_some_and(|firing| !firing.emit_update_before),
        Kind::Deduplicate(spec) => !spec.emit_update_before,
        Kind::ChangelogNormalize(spec) => !spec.emit_update_before,
        Kind::Rank(spec) => !spec.emit_update_before,
        Kind::OverAggregate(spec) => !spec.emit_update_before,
        Kind::ChangelogConversion(spec) => {
            let has = |kind: RowKind| spec.codes.iter().any(|code| code.row_kind == kind as u32);
            has(RowKind::UpdateAfter) && !has(RowKind::UpdateBefore)
        }
        _ => false,
    }
}

fn holding(id: NodeId, nodes: &[Node], reads_upserts: bool) -> Option<v1::Holding> {
    let node = &nodes[id];
    let reads_updates = node.reads_updates(nodes);
    let can_hold = match &node.kind {
        Kind::GroupAggregate(_) | Kind::WindowAggregate(_) | Kind::OverAggregate(_) => {
            reads_updates || node.updating
        }
        Kind::Source(_)
        | Kind::Calc(_)
        | Kind::Sink(_)
        | Kind::Unnest(_)
        | Kind::Join(_)
        | Kind::MultiJoin(_)
        | Kind::WindowJoin(_)
        | Kind::TemporalJoin(_)
        | Kind::LookupJoin(_) => reads_updates,
        // A user-defined function can fail for a passing reason, which a restart overcomes.
        _ => false,
    };
    // Other operators resolve upserts by their stored rows.
    let is_by_key = matches!(node.kind, Kind::Source(_) | Kind::Calc(_) | Kind::Sink(_));
    let mut upsert_key = None;
    if reads_upserts && is_by_key {
        let columns = input_key(id, nodes)?;
        upsert_key = Some(v1::RowKey { columns });
    }
    can_hold.then(|| v1::Holding {
        upsert_key,
        needs_every_row: aggregation_of(node, nodes).is_some() && reaches_padding(node, nodes),
    })
}

fn input_key(id: NodeId, nodes: &[Node]) -> Option<Vec<u32>> {
    let node = &nodes[id];
    match &node.kind {
        Kind::Sink(sink) => Some(sink.primary_key.clone()).filter(|key| !key.is_empty()),
        // Such a Calc leaves the columns in their places.
        _ if node.meaning == meaning::WIDTH => {
            let reads_it = |other: &Node| other.inputs.iter().any(|input| input.from == id);
            input_key(nodes.iter().position(reads_it)?, nodes)
        }
        _ => node.input_key.clone(),
    }
}
