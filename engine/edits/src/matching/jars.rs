//! The state of a connector jar is opaque, and shares the fate of its table's source or sink.

use weir_layout::describe::find;
use weir_layout::hosted::KIND;

use super::{Context, Successor};

/// The operator ID must stay the same too: Iceberg finds its earlier commits by it.
pub(super) fn follow_tables(context: &mut Context<'_>) {
    for new in context.wanted.iter().filter(|new| new.kind == KIND) {
        let uid = &new.operator_uid;
        let old = find(&context.manifest.descriptions, uid);
        let table = old.and_then(|old| context.matching.successor(&old.lineage));
        if let Some(table) = table.filter(|table| table.uid == new.lineage) {
            let successor = Successor {
                uid: uid.clone(),
                renamed: None,
                ..table.clone()
            };
            context.matching.successors.insert(uid.clone(), successor);
        }
    }
}
