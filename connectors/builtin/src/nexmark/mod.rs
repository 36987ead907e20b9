//! `nexmark`: the load of the public Nexmark suite, generated in columns.
//!
//! Event n depends on nothing but the options and n, so any parallelism gives the same events. Only what the query reads is generated: whole
//! rows of persons, auctions and bids, or fields of them, are left out if `read_schema` does not have them.

mod columns;
mod draw;
mod model;
mod options;
mod source;
#[cfg(test)]
mod tests;
mod text;

use arrow::datatypes::Schema;
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::{
    ConnectorFactory, OptionClass, OptionReader, SourceContext, SourceDescription, SourceFactory,
};
use weir_dataflow::{Result, SourceReader};
use weir_proto::v1;

use columns::Plan;
use options::NexmarkOptions;

use crate::option_classes;

pub(crate) struct Factory;

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        "nexmark"
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::NEXMARK.to_vec()
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }
}

impl SourceFactory for Factory {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        let options = NexmarkOptions::read(options)?;
        Plan::new(schema)?;
        Ok(SourceDescription::inserts(options.events.is_some()))
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        let options = NexmarkOptions::read(options)?;
        Ok(Box::new(source::NexmarkReader::open(options, context)?))
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Exactly
    }
}
