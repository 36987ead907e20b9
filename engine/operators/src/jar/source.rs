//! Computes a table's columns from the rows of its connector, and filters them. The connector's watermarks pass unchanged.

use arrow::datatypes::Fields;
use weir_common::ids::CheckpointId;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{
    Batch, Context, Emitted, External, KeyedState, OpenContext, Operator, Output, Pipeline, Result,
    SnapshotPart, precision,
};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::calc::SourceSteps;
use crate::deletion_times::DeletionTimes;
use crate::failed_rows::FailedRows;
use crate::key_changes::KeyChanges;
use crate::python::SourceCalls;

/// Runs a [`v1::Source`] that has a `jar`.
pub struct JarSource {
    calls: SourceCalls,
    has_worker: bool,
    cut_fields: Fields,
    key_changes: KeyChanges,
    deletion_times: Option<DeletionTimes>,
    steps: SourceSteps,
    failed: FailedRows,
    watermark_ms: i64,
}

impl JarSource {
    /// # Errors
    /// If a schema or an expression is malformed.
    pub fn new(spec: &v1::Source, calls: SourceCalls, context: &OpenContext) -> Result<Self> {
        let spec = v1::Source {
            watermark: None,
            ..spec.clone()
        };
        let read = decode_schema(spec.projection_input())?;
        let is_call = |step: &v1::Operator| matches!(step.kind, Some(Kind::PythonCalc(_)));
        let deletion_times = DeletionTimes::of(&spec, context)?;
        let key_changes = match deletion_times {
            Some(_) => KeyChanges::default(),
            None => KeyChanges::new(&spec, &read)?,
        };
        Ok(Self {
            calls,
            has_worker: spec.python_steps.iter().any(is_call),
            cut_fields: precision::fields_to_cut(&spec, &*decode_schema(&spec.read_schema)?),
            key_changes,
            deletion_times,
            steps: SourceSteps::new(&spec, &read, context)?,
            failed: FailedRows::new(&context.info),
            watermark_ms: i64::MIN,
        })
    }

    fn emit(&mut self, batch: Batch, out: &mut dyn Output) -> Result<()> {
        // The filter may call CURRENT_WATERMARK.
        weir_expr::functions::set_watermark(self.watermark_ms);
        let Some(projector) = &self.steps.projector else {
            return self.finish(batch, out);
        };
        let parts = self.failed.isolate(batch.data(), |range| {
            let read = batch.slice(range.start, range.len());
            Ok(read.with_data(projector.apply(read.data())?))
        })?;
        let parts: Vec<Batch> = parts.into_iter().collect::<Result<_>>()?;
        if parts.is_empty() {
            return Ok(());
        }
        self.finish(Batch::concat(&parts)?, out)
    }

    fn finish(&mut self, mut projected: Batch, out: &mut dyn Output) -> Result<()> {
        if let Some(times) = &mut self.deletion_times {
            projected = times.date(None, projected, None)?;
        }
        self.steps.finish.emit(projected, out)
    }
}

impl Operator for JarSource {
    fn open(&mut self, _: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        Ok(())
    }

    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        if self.has_worker { Some(self) } else { None }
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let batch = precision::cut_batch(batch, &self.cut_fields)?;
        match self.calls.submit(0, self.key_changes.split(batch)?)? {
            Some((_, batch)) => self.emit(batch, context.out),
            None => Ok(()),
        }
    }

    fn watermark(&mut self, watermark_ms: i64, _: &mut Context<'_>) -> Result<i64> {
        self.watermark_ms = watermark_ms;
        Ok(watermark_ms)
    }

    fn snapshot(&mut self, _: CheckpointId, _: &mut Context<'_>) -> Result<SnapshotPart> {
        let times = self.deletion_times.as_ref();
        Ok(SnapshotPart {
            states: times.map_or_default(|times| times.states(|_| None)),
            deferred: None,
        })
    }

    fn external(&mut self) -> Option<&mut dyn External> {
        Some(self)
    }
}

impl External for JarSource {
    fn close(&mut self) {
        self.calls.stop();
    }
}

impl Pipeline for JarSource {
    fn has_capacity(&self) -> bool {
        !self.calls.is_waiting()
    }

    fn is_busy(&self) -> bool {
        self.calls.is_waiting()
    }

    fn check(&mut self) -> Result<()> {
        self.calls.check()
    }

    fn emit_next(&mut self, context: &mut Context<'_>) -> Result<Emitted> {
        let Some((_, batch)) = self.calls.try_receive()? else {
            return Ok(Emitted::Nothing);
        };
        self.emit(batch, context.out)?;
        Ok(Emitted::Last)
    }
}
