//! How the task manager opens sources, sinks and lookup tables without depending on the connector crates.

use std::sync::Arc;
use std::time::Duration;

use weir_connectors_api::{
    CheckContext, Connection, ConnectorRegistry, LookupContext, SinkContext, SourceContext, latency,
};
use weir_dataflow::{LookupTable, Result, SinkWriter, SourceReader};
use weir_proto::v1;

/// Opens sources, sinks and lookup tables. Tests have their own implementations.
pub trait Connectors: Send + Sync {
    /// See [`latency::source_wait`].
    fn source_wait(&self, _graph: &v1::JobGraph, _uid: &str) -> Duration {
        Duration::ZERO
    }

    /// See [`ConnectorRegistry::check_connection`].
    fn check_connection(&self, context: &CheckContext) -> Result<Connection> {
        ConnectorRegistry::EMPTY.check_connection(context)
    }

    fn open_source(
        &self,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>>;

    fn open_sink(&self, spec: &v1::Sink, context: SinkContext) -> Result<Box<dyn SinkWriter>>;

    fn open_lookup(
        &self,
        spec: &v1::LookupJoin,
        context: &LookupContext,
    ) -> Result<Arc<dyn LookupTable>> {
        ConnectorRegistry::EMPTY.open_lookup(spec, context)
    }
}

impl Connectors for ConnectorRegistry {
    fn check_connection(&self, context: &CheckContext) -> Result<Connection> {
        ConnectorRegistry::check_connection(*self, context)
    }

    fn source_wait(&self, graph: &v1::JobGraph, uid: &str) -> Duration {
        latency::source_wait(graph, uid, *self)
    }

    fn open_source(
        &self,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        ConnectorRegistry::open_source(*self, spec, context)
    }

    fn open_sink(&self, spec: &v1::Sink, context: SinkContext) -> Result<Box<dyn SinkWriter>> {
        ConnectorRegistry::open_sink(*self, spec, context)
    }

    fn open_lookup(
        &self,
        spec: &v1::LookupJoin,
        context: &LookupContext,
    ) -> Result<Arc<dyn LookupTable>> {
        ConnectorRegistry::open_lookup(*self, spec, context)
    }
}
