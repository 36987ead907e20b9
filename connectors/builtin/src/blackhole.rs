//! `blackhole`: takes everything, keeps nothing. For tests and measurements.

use arrow::datatypes::Schema;
use bytes::Bytes;
use weir_connectors_api::{
    Accepts, ConnectorFactory, OptionClass, OptionReader, SinkContext, SinkDescription, SinkFactory,
};
use weir_dataflow::{Batch, Deferred, Result, SinkWriter};
use weir_proto::v1;

pub(crate) struct Factory;

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        "blackhole"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        Vec::new()
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }
}

impl SinkFactory for Factory {
    fn describe(
        &self,
        options: OptionReader<'_>,
        _: &Schema,
        _: &[u32],
    ) -> Result<SinkDescription> {
        options.finish()?;
        Ok(SinkDescription::new(Accepts::All))
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Sink,
        _: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        options.finish()?;
        Ok(Box::new(Blackhole))
    }
}

struct Blackhole;

impl SinkWriter for Blackhole {
    fn ready(&mut self) -> Result<bool> {
        Ok(true)
    }

    fn write(&mut self, _: &Batch) -> Result<()> {
        Ok(())
    }

    fn prepare(&mut self, _: u64) -> Result<Deferred<Vec<Bytes>>> {
        Ok(Box::new(|| Ok(Vec::new())))
    }
}
