//! Lets the source of a versioned table say when its deletions happened; see [`v1::DeletionTimes`].

use weir_dataflow::types::LogicalType;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::{Lowering, encode};
use crate::context::PlanContext;
use crate::rel::inputs::read_by;
use crate::rel::operator::{Node, NodeId, consumers};
use crate::rel::table::format;
use crate::rel::{Rel, Scan};

/// `None` if the table has no deletions, or takes its event time from the metadata of each change.
pub(super) fn of(
    context: &PlanContext<'_>,
    rel: &Rel,
    scan: &Scan,
    has_one_reader: bool,
) -> Option<v1::DeletionTimes> {
    let column = scan.watermark.as_ref().filter(|_| rel.updating)?.column;
    let read = read_by(scan.projection.get(column));
    if read.iter().all(|at| scan.read[*at].1.is_some()) {
        return None;
    }
    let is_local = matches!(
        rel.columns[column].field.logical_type,
        LogicalType::Timestamp(_)
    );
    let time_zone = context.coercer.time_zone.clone().filter(|_| is_local);
    // A jar without a format reads a database's log itself.
    let reads_log = scan.jar.is_some() && format(&scan.table).is_none();
    Some(v1::DeletionTimes {
        time_column: encode::index(column),
        time_zone: time_zone.unwrap_or_default(),
        in_one_sequence: has_one_reader || reads_log,
    })
}

impl Lowering<'_> {
    /// Leaves `deletion_times` only in the sources of versioned tables, and tells their joins.
    pub(super) fn settle_deletion_times(&mut self) {
        let consumers = consumers(&self.nodes);
        let mut versioned = Vec::new();
        let mut joined_with = vec![0; self.nodes.len()];
        for (id, node) in self.nodes.iter().enumerate() {
            if let Some(table) = table_of(node) {
                joined_with[table] += 1;
                versioned.push((id, table));
            }
        }
        let mut is_dated = vec![false; self.nodes.len()];
        for (join, table) in versioned {
            let is_shared = |id: NodeId| consumers[id] > joined_with[id].max(1);
            let source = self.source_of_versions(table, is_shared);
            if let (Some(source), Kind::TemporalJoin(spec)) = (source, &mut self.nodes[join].kind) {
                spec.has_deletion_times = true;
                is_dated[source] = true;
            }
        }
        for (node, is_dated) in self.nodes.iter_mut().zip(is_dated) {
            if let Kind::Source(source) = &mut node.kind {
                source.deletion_times.take_if(|_| !is_dated);
            }
        }
    }

    /// The source whose deletions reach the node with their own times. Without a normalization, other consumers of the table need the old times.
    fn source_of_versions(
        &self,
        mut id: NodeId,
        is_shared: impl Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        let mut is_normalized = false;
        let mut has_other_consumers = false;
        loop {
            let node = &self.nodes[id];
            has_other_consumers |= is_shared(id);
            match &node.kind {
                Kind::Source(source) => {
                    let is_harmless = is_normalized || !has_other_consumers;
                    return (is_harmless && source.deletion_times.is_some()).then_some(id);
                }
                Kind::ChangelogNormalize(spec) if spec.version_time_column.is_some() => {
                    is_normalized = true;
                }
                Kind::Calc(_) | Kind::PythonCalc(_) => {}
                _ => return None,
            }
            id = node.inputs.first()?.from;
        }
    }
}

/// The input with the versions, if the node is a temporal join in event time.
fn table_of(node: &Node) -> Option<NodeId> {
    let is_versioned = matches!(&node.kind, Kind::TemporalJoin(spec) if !spec.processing_time);
    let table = node.inputs.iter().find(|input| input.target == 1);
    table.filter(|_| is_versioned).map(|input| input.from)
}
