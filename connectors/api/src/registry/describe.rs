//! Validates the options and columns of tables for the planner.

use arrow::datatypes::Schema;
use weir_common::local_paths::LocalPaths;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Error, Result};
use weir_proto::v1;

use super::ConnectorRegistry;
use crate::columns::refuse_partitions;
use crate::description::{SinkDescription, SourceDescription};
use crate::factory::{Options, Partitioning};
use crate::job_access::{self, Direction, for_validation};
use crate::unbuilt::refuse_unbuilt;
use crate::{history, limited_types, throttle, watermark_options};

impl ConnectorRegistry {
    /// Validates all options of a table that is read. `schema` has its physical and metadata
    /// columns, and `primary_key` positions in it.
    ///
    /// # Errors
    /// [`Error::Config`], naming the option.
    pub fn describe_source(
        self,
        connector: &str,
        options: &Options,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SourceDescription> {
        refuse_unbuilt(connector)?;
        for_validation(options, Direction::Read, |options| {
            let source = self.source(connector)?;
            let reader = self.reader(connector, options);
            watermark_options::alignment(&reader, source)?;
            watermark_options::idle_timeout_ms(&reader, source)?;
            watermark_options::max_future_ms(&reader)?;
            watermark_options::advance_when_quiet_ms(&reader, source)?;
            self.check_partitions(connector, schema)?;
            self.check_types(connector, options, schema, primary_key)?;
            let has_history = history::check(&reader, source)?;
            let description = source.describe(reader, schema, primary_key)?;
            if has_history && (description.emits_updates || description.emits_upserts) {
                return Err(Error::Config(format!(
                    "'{}' needs an insert-only table, because an archive of rows has no updates or deletions",
                    history::TABLE
                )));
            }
            Ok(description)
        })
    }

    /// Validates all options of a table that is written.
    ///
    /// # Errors
    /// [`Error::Config`], naming the option.
    pub fn describe_sink(
        self,
        connector: &str,
        options: &Options,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SinkDescription> {
        refuse_unbuilt(connector)?;
        for_validation(options, Direction::Write, |options| {
            let sink = self.sink(connector)?;
            let reader = self.reader(connector, options);
            throttle::rows_per_second(&reader)?;
            self.check_partitions(connector, schema)?;
            self.check_types(connector, options, schema, primary_key)?;
            sink.describe(reader, schema, primary_key)
        })
    }

    /// Validates all options of a table in a lookup join. `schema` has the columns that are
    /// wanted, and `keys` the positions of those that are looked up by.
    ///
    /// # Errors
    /// [`Error::Config`], naming the option, or the columns that the system cannot look up by.
    pub fn describe_lookup(
        self,
        connector: &str,
        options: &Options,
        schema: &Schema,
        keys: &[usize],
    ) -> Result<()> {
        refuse_unbuilt(connector)?;
        for_validation(options, Direction::Read, |options| {
            let reader = self.reader(connector, options);
            let lookup = self.lookup(connector)?;
            self.check_types(connector, options, schema, &[])?;
            lookup.describe(reader, schema, keys)
        })
    }

    /// Validates the options of a table whose use is unknown, so they must suit only one.
    /// `read` and `written` have the schema and the primary key of a source and of a sink.
    ///
    /// # Errors
    /// That of the first use that the connector has.
    pub fn check_any_use(
        self,
        connector: &str,
        options: &Options,
        [read, written]: [(Schema, Vec<u32>); 2],
    ) -> Result<()> {
        let is_scalar = |column: &usize| !read.0.field(*column).data_type().is_nested();
        let keys = Vec::from_iter((0..read.0.fields().len()).filter(is_scalar));
        let source = self.describe_source(connector, options, &read.0, &read.1);
        let sink = self.describe_sink(connector, options, &written.0, &written.1);
        let lookup = self.describe_lookup(connector, options, &read.0, &keys);
        match (source, sink, lookup) {
            (Ok(_), ..) | (_, Ok(_), _) | (.., Ok(())) => Ok(()),
            (Err(error), ..) if self.source(connector).is_ok() => Err(error),
            (_, Err(error), _) if self.sink(connector).is_ok() => Err(error),
            (.., Err(error)) if self.lookup(connector).is_ok() => Err(error),
            (Err(error), ..) => Err(error),
        }
    }

    /// Checks, without I/O, that a position can be added to [`v1::Source::skipped_records`].
    ///
    /// # Errors
    /// [`Error::Config`], naming the connector, the format or the invalid part of the position.
    pub fn check_skipped_record(
        self,
        source: &v1::Source,
        position: &v1::RecordPosition,
    ) -> Result<()> {
        let factory = self.source_of(source, "skip a record")?;
        for_validation(&source.options, Direction::Read, |options| {
            factory.check_skipped_record(self.reader(&source.connector, options), source, position)
        })
    }

    /// See [`SinkDescription::transactional`]. A jar's connector does not tell.
    pub fn is_transactional(self, sink: &v1::Sink) -> bool {
        if sink.jar.is_some() {
            return false;
        }
        let described = decode_schema(&sink.schema).and_then(|schema| {
            self.describe_sink(&sink.connector, &sink.options, &schema, &sink.primary_key)
        });
        described.is_ok_and(|sink| sink.transactional)
    }

    /// Whether the columns of PARTITIONED BY are stored outside the records.
    pub fn keeps_partitions_apart(self, connector: &str) -> bool {
        self.partitioning(connector) == Partitioning::Apart
    }

    /// See [`crate::ConnectorFactory::check_spelling`].
    ///
    /// # Errors
    /// For a misspelled option.
    pub fn check_spelling(self, connector: &str, options: &Options) -> Result<()> {
        let factory = self.find(connector);
        factory.map_or(Ok(()), |factory| factory.check_spelling(options))
    }

    /// Checks the local paths of a table that has not been opened. Those that depend on a secret
    /// are left to the process that resolves it. Blocks.
    ///
    /// # Errors
    /// [`Error::Config`], naming the option.
    pub fn check_table_paths(
        self,
        connector: &str,
        options: &Options,
        paths: &LocalPaths,
    ) -> Result<()> {
        job_access::check_unresolved(self.find(connector), options, paths)
    }

    fn partitioning(self, connector: &str) -> Partitioning {
        let factory = self.find(connector);
        factory.map_or(Partitioning::Unsupported, |factory| factory.partitioning())
    }

    fn check_partitions(self, connector: &str, schema: &Schema) -> Result<()> {
        match self.partitioning(connector) {
            Partitioning::Unsupported => refuse_partitions(connector, schema),
            Partitioning::InRecords | Partitioning::Apart => Ok(()),
        }
    }

    fn check_types(
        self,
        connector: &str,
        options: &Options,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<()> {
        let factory = self.find(connector);
        limited_types::check(connector, factory, options, schema, primary_key)
    }
}
