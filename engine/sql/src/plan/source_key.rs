//! The primary key of a source, by which a join replaces and removes the rows that it keeps.

use super::lower::Lowering;
use super::rel::{Rel, RelOp};
use super::{encode, tells};

impl Lowering {
    /// The columns of a join input that hold the primary key of its table. Empty in batch jobs, where Flink joins every row.
    pub(super) fn source_key(&self, input: &Rel) -> Vec<u32> {
        let key = source_key(input).filter(|_| !self.settings.batch);
        encode::indexes(&key.unwrap_or_default())
    }
}

/// Only projections and filters are looked through: a stateful operator retracts whole rows, so its consumers need no key.
fn source_key(rel: &Rel) -> Option<Vec<usize>> {
    match &rel.op {
        RelOp::Scan(scan) => {
            let place = |name: &String| rel.columns.iter().position(|c| c.name == *name);
            scan.table.primary_key.iter().map(place).collect()
        }
        RelOp::Calc {
            input, projection, ..
        } => source_key(input)?
            .into_iter()
            .map(|key| projection.iter().position(|expr| tells(expr, key)))
            .collect(),
        _ => None,
    }
}
