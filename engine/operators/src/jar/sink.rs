//! Enforces a table's constraints, and emits the rows to its connector.

use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Batch, Context, KeyedState, OpenContext, Operator, Result, RowKind};
use weir_proto::v1;
use weir_proto::v1::jar_table_description::Changes;

use crate::sink_constraints::Constraints;

/// Runs a [`v1::Sink`] that has a `jar`.
pub struct JarSink {
    constraints: Constraints,
    ignores_update_before: bool,
}

impl JarSink {
    /// # Errors
    /// If the schema is malformed.
    pub fn new(spec: &v1::Sink) -> Result<Self> {
        let description = spec.jar.as_ref().and_then(|jar| jar.description.as_ref());
        let takes_upserts = description.is_some_and(|table| table.changes() == Changes::Upserts);
        Ok(Self {
            constraints: Constraints::new(spec, &decode_schema(&spec.schema)?),
            // Iceberg claims to take all changes, also in upsert mode.
            ignores_update_before: takes_upserts || spec.connector == "iceberg",
        })
    }
}

impl Operator for JarSink {
    fn open(&mut self, context: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        self.constraints.open(&context.info);
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let mut batch = self.constraints.apply(batch)?;
        if self.ignores_update_before {
            batch = with_deletes(batch)?;
        }
        context.out.emit(batch)
    }
}

/// After a filter or a join, no +U need follow a -U, so the row must be deleted.
fn with_deletes(batch: Batch) -> Result<Batch> {
    let Some(kinds) = batch.kinds() else {
        return Ok(batch);
    };
    let kinds = kinds.iter().map(|kind| match kind {
        RowKind::UpdateBefore => RowKind::Delete,
        other => *other,
    });
    Batch::with_kinds(batch.data().clone(), kinds.collect())
}
