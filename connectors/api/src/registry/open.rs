//! Resolves the secrets of tables, and opens them or checks their connections.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use weir_dataflow::types::{LogicalField, LogicalType, METADATA_KEY};
use weir_dataflow::{Error, LookupTable, OperatorInfo, Result, SinkWriter, SourceReader};
use weir_proto::v1;

use super::ConnectorRegistry;
use crate::connection::CheckContext;
use crate::context::{SinkContext, SourceContext};
use crate::established::Established;
use crate::job_access::{Direction, JobAccess};
use crate::lookup::{self, LookupContext};
use crate::throttle::{self, Throttle};
use crate::{history, jar};

impl ConnectorRegistry {
    /// A reader for one subtask.
    ///
    /// # Errors
    /// [`Error::Config`] as [`Self::describe_source`], [`Error::Restore`] for state that does not
    /// fit, and [`Error::External`] if the system cannot be reached.
    pub fn open_source(
        self,
        spec: &v1::Source,
        mut context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        let factory = self.source_of(spec, "be read outside a job's JVM")?;
        if let Some(history) = factory.history() {
            if spec.history.is_some() {
                return history.open(self, spec, context);
            }
            history::forget(spec, &mut context)?;
        }
        if spec.deletion_times.is_some()
            && spec.python_steps.is_empty()
            && let Some(connector) = self.find(&spec.connector)
            && let Some(key) = connector.change_time_key(&spec.options)
        {
            context.schema = with_change_time(&context.schema, key);
        }
        let spec = &self.resolved(spec, &context.access, &context.info)?;
        let reader = self.reader(&spec.connector, &spec.options);
        factory.open(reader, spec, context)
    }

    /// A writer for one subtask.
    ///
    /// # Errors
    /// As [`Self::open_source`].
    pub fn open_sink(self, spec: &v1::Sink, context: SinkContext) -> Result<Box<dyn SinkWriter>> {
        let action = "be written outside a job's JVM";
        jar::refuse(spec.jar.as_deref(), &spec.connector, action)?;
        let (factory, access) = (self.find(&spec.connector), &context.access);
        let mut spec = spec.clone();
        let established = Established::new(&context.info);
        spec.options = access.resolve(factory, &spec.options, Direction::Write, &established)?;
        let limit = throttle::rows_per_second(&self.reader(&spec.connector, &spec.options))?;
        spec.options.remove(throttle::ROWS_PER_SECOND);
        let reader = self.reader(&spec.connector, &spec.options);
        let sink = self.sink(&spec.connector)?;
        let writer = sink.open(reader, &spec, context.clone())?;
        Ok(match limit {
            None => writer,
            Some(limit) => Box::new(Throttle::new(writer, limit, &context)),
        })
    }

    /// The table of a lookup join, with the retries, timeout and cache that its options ask for.
    ///
    /// # Errors
    /// As [`Self::open_source`].
    pub fn open_lookup(
        self,
        spec: &v1::LookupJoin,
        context: &LookupContext,
    ) -> Result<Arc<dyn LookupTable>> {
        let missing = || Error::config("the job graph has a lookup join without a table");
        let source = spec.table.as_ref().ok_or_else(missing)?;
        let action = "be used in a lookup join";
        jar::refuse(source.jar.as_deref(), &source.connector, action)?;
        let source = &self.resolved(source, &context.access, &context.info)?;
        let reader = self.reader(&source.connector, &source.options);
        let factory = self.lookup(&source.connector)?;
        let (table, options) = factory.open(reader, source, context)?;
        lookup::with_options(table, &options, spec, context)
    }

    /// Whether the connector has a [`crate::ConnectionCheck`].
    pub fn can_check_connection(self, connector: &str) -> bool {
        self.find(connector)
            .is_some_and(|factory| factory.connection_check().is_some())
    }

    /// Runs a table's [`crate::ConnectionCheck`]. Blocks.
    ///
    /// # Errors
    /// As [`Self::open_source`].
    pub fn check_connection(self, context: &CheckContext) -> Result<crate::Connection> {
        let CheckContext { table, access, .. } = context;
        let connector = &table.connector;
        let check = self.usable(connector, "checked", |factory| factory.connection_check())?;
        let direction = Direction::of(table.is_sink);
        let (factory, established) = (self.find(connector), Established::default());
        let mut options = access.resolve(factory, &table.options, direction, &established)?;
        options.remove(throttle::ROWS_PER_SECOND);
        check(self.reader(connector, &options), context)
    }

    /// The source with the values of its secret references. Blocks.
    ///
    /// # Errors
    /// If a secret is missing or a local path is not allowed.
    pub fn resolved(
        self,
        spec: &v1::Source,
        access: &JobAccess,
        info: &OperatorInfo,
    ) -> Result<v1::Source> {
        let (factory, established) = (self.find(&spec.connector), Established::new(info));
        Ok(v1::Source {
            options: access.resolve(factory, &spec.options, Direction::Read, &established)?,
            ..spec.clone()
        })
    }
}

/// The source operator takes this last column off again.
fn with_change_time(read: &Schema, key: &str) -> SchemaRef {
    let field = LogicalField::nullable(LogicalType::TimestampLtz(3)).to_field("$change_time");
    let mut marks = field.metadata().clone();
    marks.insert(METADATA_KEY.to_owned(), key.to_owned());
    let mut fields = read.fields().to_vec();
    fields.push(Arc::new(field.with_metadata(marks)));
    Arc::new(Schema::new_with_metadata(fields, read.metadata().clone()))
}
