//! What a connector implements.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::Schema;
use bytes::Bytes;
use weir_common::local_paths::LocalPaths;
use weir_dataflow::{Error, LookupTable, Result, SinkWriter, SourceReader};
use weir_proto::v1;

use crate::connection::ConnectionCheck;
use crate::context::{SinkContext, SourceContext};
use crate::description::{SinkDescription, SourceDescription};
use crate::history::HistoryFactory;
use crate::location::Location;
use crate::lookup::{LookupContext, LookupOptions};
use crate::option_class::OptionClass;
use crate::options::OptionReader;
use crate::replay::Replayable;
use crate::secrets::SecretOption;

/// The options of a table.
pub type Options = BTreeMap<String, String>;

/// One value of the option 'connector', and the ways in which its tables can be used.
pub trait ConnectorFactory: Sync {
    /// The value of 'connector'.
    fn name(&self) -> &'static str;

    /// The impact of each of its own options. An option without a class affects results in unknown ways.
    fn option_classes(&self) -> Vec<OptionClass>;

    /// Whether error messages suggest it. False for connectors that only Weir's clients name.
    fn is_listed(&self) -> bool {
        true
    }

    /// `None` if its tables cannot be scanned.
    fn source(&self) -> Option<&dyn SourceFactory> {
        None
    }

    /// `None` if its tables cannot be written.
    fn sink(&self) -> Option<&dyn SinkFactory> {
        None
    }

    /// `None` if its tables cannot be used in a lookup join.
    fn lookup(&self) -> Option<&dyn LookupFactory> {
        None
    }

    /// `None` if there is no external system, or no harmless request to it.
    fn connection_check(&self) -> Option<ConnectionCheck> {
        None
    }

    /// For a connector without a source: an error that says what to do instead.
    fn refuse_source(&self) -> Option<Error> {
        None
    }

    /// Where a table's data is. A connector that keeps or reads data must name it, so that an edit which
    /// changes it is noticed. The options may be invalid, and secret references are not resolved.
    fn location(&self, options: &Options) -> Location {
        Location::new(None, options)
    }

    /// Whether a record in this format has no field names, so that the order of the columns decides what they read.
    fn reads_by_position(&self, format: &str) -> bool {
        is_positional(format)
    }

    /// The key of the metadata that says when the database has made a change, if a table with these options has such metadata.
    fn change_time_key(&self, _options: &Options) -> Option<&'static str> {
        None
    }

    /// Whether a table without a format can have VARIANT columns.
    fn supports_variant(&self) -> bool {
        false
    }

    /// Whether a table without a format can have UUID columns.
    fn supports_uuid(&self) -> bool {
        false
    }

    /// What PARTITIONED BY means for its tables.
    fn partitioning(&self) -> Partitioning {
        Partitioning::Unsupported
    }

    /// Which options are masked in output, and which part of each.
    fn secrets(&self) -> Vec<SecretOption> {
        Vec::new()
    }

    /// The local paths that an option names, for `local_paths.allowed`. If there are none,
    /// [`LocalPath::conventional`] applies.
    fn local_paths(&self, _key: &str, _value: &str) -> Vec<LocalPath> {
        Vec::new()
    }

    /// Refuses an option that would be ignored although it can matter, such as an unknown
    /// one. Only new plans are checked, so that stored ones keep running.
    ///
    /// # Errors
    /// The first such option, with the remedy.
    fn check_spelling(&self, _options: &Options) -> Result<()> {
        Ok(())
    }
}

pub(crate) fn is_positional(format: &str) -> bool {
    matches!(format, "csv" | "avro")
}

/// Reads tables.
pub trait SourceFactory {
    /// Validates all options, without I/O. `schema` has the physical and metadata columns, and
    /// `primary_key` positions in it.
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SourceDescription>;

    /// A reader for one subtask. Secret references are resolved in `options` and `spec`.
    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>>;

    /// `None` if its tables cannot have a 'scan.history.table'.
    fn history(&self) -> Option<&dyn HistoryFactory> {
        None
    }

    /// Changes the options so that reading leaves no trace in the external system, but gives the same rows.
    fn disable_side_effects(&self, _options: &mut Options) {}

    /// Changes the options of a sink so that a replay gives all rows that it has committed, also if there are none yet.
    fn select_written_rows(&self, _options: &mut Options) {}

    /// Whether readers follow [`SourceContext::replay`]. Secret references are not resolved in `spec`.
    fn replayable(&self, _spec: &v1::Source) -> Replayable {
        Replayable::No
    }

    /// Refuses a position that readers could not follow in [`v1::Source::skipped_records`]. Does no I/O.
    fn check_skipped_record(
        &self,
        _options: OptionReader<'_>,
        spec: &v1::Source,
        _position: &v1::RecordPosition,
    ) -> Result<()> {
        Err(Error::Config(format!(
            "connector '{}' cannot skip a record; only Kafka, Kinesis and file sources can",
            spec.connector
        )))
    }

    /// Whether the positions of a snapshot are beyond a record that has passed [`Self::check_skipped_record`]. `None` if they do not tell.
    fn has_passed(&self, _positions: &[Bytes], _record: &v1::RecordPosition) -> Option<bool> {
        None
    }

    /// The positions of a snapshot that belong to one of the table's [`Location::names`]. `None` if they do not tell where
    /// to continue. A connector whose tables can have several names must implement it.
    fn positions_of(&self, _name: &str, positions: &[Bytes]) -> Option<Vec<Bytes>> {
        Some(positions.to_vec())
    }

    /// Where Flink's connector has to start in order to continue after the positions of a snapshot. Empty if it cannot.
    fn flink_starts(&self, _positions: &[Bytes]) -> Result<Vec<v1::SourceStart>> {
        Ok(Vec::new())
    }

    /// How long a reader holds records at most, if the job allows it `budget`. Becomes [`SourceContext::wait`].
    fn wait(&self, _options: &OptionReader<'_>, _budget: Duration) -> Result<Duration> {
        Ok(Duration::ZERO)
    }

    /// The connector's own spelling of 'scan.watermark.idle-timeout'.
    fn idle_timeout_ms(&self, _options: &OptionReader<'_>) -> Result<Option<u64>> {
        Ok(None)
    }

    /// The option that starts at the oldest record, if the table has no start position and the default can skip records.
    fn missing_start(&self, _options: &Options) -> Option<&'static str> {
        None
    }

    /// Whether its readers send [`weir_dataflow::SourceEvent::SplitQuiet`].
    fn reports_quiet_splits(&self) -> bool {
        false
    }

    /// The connector's own spelling of 'scan.watermark.alignment.*'.
    fn alignment(&self, _options: &OptionReader<'_>) -> Result<Option<v1::WatermarkAlignment>> {
        Ok(None)
    }
}

/// Writes tables.
pub trait SinkFactory {
    /// Validates all options, without I/O.
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SinkDescription>;

    /// A writer for one subtask. Secret references are resolved in `options` and `spec`.
    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>>;

    /// False if the committables of its writers are only bookkeeping, so that no row is lost with them.
    fn commits_rows(&self) -> bool {
        true
    }

    /// Whether it spreads a changelog by key, so that only the changes of one key keep their order.
    fn partitions_changelogs(&self) -> bool {
        false
    }
}

/// Looks rows up by key.
pub trait LookupFactory {
    /// Validates all options, without I/O. `keys` are positions in `schema`.
    fn describe(&self, options: OptionReader<'_>, schema: &Schema, keys: &[usize]) -> Result<()>;

    /// The table, and the options by which the registry adds retries and a cache.
    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        context: &LookupContext,
    ) -> Result<(Arc<dyn LookupTable>, LookupOptions)>;
}

/// Where the columns of PARTITIONED BY are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Partitioning {
    /// PARTITIONED BY is refused.
    Unsupported,
    /// In the records, like all other columns.
    InRecords,
    /// Outside the records, for example in directory names.
    Apart,
}

/// A location that a table option names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalPath {
    /// The name of a file.
    File(String),
    /// A file that only the AWS SDK reads.
    AwsCredentials(String),
    /// A path or URL of data. Only local ones are restricted.
    Data(String),
    /// A path or URL of a savepoint or checkpoint. Only local ones are restricted.
    Snapshot(String),
}

/// What the planner needs of the formats, which all connectors share.
#[derive(Clone, Copy)]
pub struct Formats {
    /// The values of the option 'format'.
    pub names: &'static [&'static str],
    /// Without the name of the format and the prefix `key.` or `value.`.
    pub options: &'static [OptionClass],
    /// The options whose values are masked in output.
    pub secrets: &'static [SecretOption],
    /// Replaces the names of schema files by their content, so that task managers do not need the files.
    pub embed_schemas: fn(&Options, &LocalPaths) -> Result<Options>,
}

impl Formats {
    /// For connectors that use no format.
    pub const NONE: Self = Self {
        names: &[],
        options: &[],
        secrets: &[],
        embed_schemas: |options, _| Ok(options.clone()),
    };
}
