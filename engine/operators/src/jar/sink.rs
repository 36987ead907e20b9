//! Enforces a table's constraints, and emits the rows to its connector.

use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Batch, Context, KeyedState, OpenContext, Operator, Result};
use weir_proto::v1;

use crate::sink_constraints::Constraints;

/// Runs a [`v1::Sink`] that has a `jar`.
pub struct JarSink(Constraints);

impl JarSink {
    /// # Errors
    /// If the schema is malformed.
    pub fn new(spec: &v1::Sink) -> Result<Self> {
        Ok(Self(Constraints::new(spec, &decode_schema(&spec.schema)?)))
    }
}

impl Operator for JarSink {
    fn open(&mut self, context: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        self.0.open(&context.info);
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        context.out.emit(self.0.apply(batch)?)
    }
}
