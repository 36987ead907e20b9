//! The factory of 'filesystem'.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use bytes::Bytes;
use weir_connectors_api::columns::check_metadata;
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::skipped_records::{check_offset, invalid_split};
use weir_connectors_api::{
    CacheKind, ConnectionCheck, ConnectorFactory, Factories, Location, LookupContext,
    LookupFactory, LookupOptions, OVERWRITE_OPTION, OptionClass, OptionReader, Options,
    Partitioning, SecretOption, SinkContext, SinkDescription, SinkFactory, SourceContext,
    SourceDescription, SourceFactory,
};
use weir_connectors_formats::{Layout, RecordKind};
use weir_connectors_support::aws;
use weir_connectors_support::whole_table::WholeTable;
use weir_dataflow::{Error, LookupTable, Result, SinkWriter, SourceReader};
use weir_proto::v1;

use crate::option_classes::OPTION_CLASSES;
use crate::options::{Gathering, SinkOptions, SourceOptions};
use crate::partition::{self, Partitioner};
use crate::positions::Positions;
use crate::{content, sink, source};

/// The connectors of this crate.
pub const FACTORIES: Factories = &[&FileSystem];

struct FileSystem;

impl ConnectorFactory for FileSystem {
    fn name(&self) -> &'static str {
        "filesystem"
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        [aws::OPTION_CLASSES, OPTION_CLASSES].concat()
    }

    fn reads_by_position(&self, format: &str) -> bool {
        // An Avro file brings its own schema.
        format == "csv"
    }

    fn change_time_key(&self, options: &Options) -> Option<&'static str> {
        weir_connectors_formats::change_time_key(options)
    }

    fn location(&self, options: &Options) -> Location {
        Location::of_directory(options)
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn lookup(&self) -> Option<&dyn LookupFactory> {
        Some(self)
    }

    fn partitioning(&self) -> Partitioning {
        Partitioning::Apart
    }

    fn connection_check(&self) -> Option<ConnectionCheck> {
        Some(crate::check::connection)
    }

    fn secrets(&self) -> Vec<SecretOption> {
        [
            aws::SECRETS,
            &[SecretOption::Value(crate::location::ENCRYPTION_KEY)],
        ]
        .concat()
    }
}

impl SourceFactory for FileSystem {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        let read = SourceOptions::read(options)?;
        let metadata = crate::metadata();
        check_metadata("filesystem", schema, &metadata)?;
        partition::check(schema)?;
        let layout = Layout::new(&Arc::new(schema.clone()));
        match read.format.container() {
            Some(container) => container.check(layout.physical())?,
            None => {
                read.format.decoder(layout.physical(), layout.physical())?;
            }
        }
        Ok(SourceDescription {
            bounded: read.monitor_interval.is_none(),
            emits_updates: read.format.emits_updates(),
            emits_upserts: false,
            metadata,
        })
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        let mut options = SourceOptions::read(options)?;
        options.format = options.format.for_source(spec, &context);
        Ok(Box::new(source::FileReader::open(options, spec, context)?))
    }

    fn check_skipped_record(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        position: &v1::RecordPosition,
    ) -> Result<()> {
        let format = SourceOptions::read(options)?.format;
        format.check_skippable()?;
        if format.container().is_some() {
            return Err(Error::Config(format!(
                "cannot skip a record in a file of format '{}'; replace or remove the file",
                format.name()
            )));
        }
        if position.split.is_empty() || position.split.ends_with('/') {
            let expected = "a file's URL, or its path below the table's directory";
            return Err(invalid_split(&position.split, expected));
        }
        check_offset::<u64>(&position.offset, "the byte at which the record starts")
    }

    fn has_passed(&self, positions: &[Bytes], record: &v1::RecordPosition) -> Option<bool> {
        let (read, name) = (Positions::decode(positions, |_| true).ok()?, &record.split);
        // A URL ends with the path below the table's directory.
        let starts = name.match_indices('/').map(|(index, _)| index + 1);
        let progress = std::iter::chain([0], starts).find_map(|start| read.find(&name[start..]))?;
        Some(progress.position.offset()? > record.offset.parse().ok()?)
    }

    /// A monitored directory need not exist.
    fn select_written_rows(&self, options: &mut Options) {
        options.insert("source.monitor-interval".to_owned(), "1 s".to_owned());
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Exactly
    }
}

impl SinkFactory for FileSystem {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SinkDescription> {
        if options.keys().any(|key| key == OVERWRITE_OPTION) {
            return Err(Error::Config(format!(
                "connector 'filesystem' has no option '{OVERWRITE_OPTION}'; use INSERT OVERWRITE"
            )));
        }
        let read = SinkOptions::read(options)?;
        read.text.check_writable()?;
        // Whoever reads such a table leaves out the first line of each file: here it would be a row.
        if read.format.has_header() {
            return Err(Error::config(
                "'csv.ignore-first-line' applies only to reading, because the sink writes no header \
             line; write to a table without this option",
            ));
        }
        let schema: SchemaRef = Arc::new(schema.clone());
        check_metadata("filesystem", &schema, &[])?;
        partition::check(&schema)?;
        if let Some(time) = read
            .success_file
            .as_ref()
            .and_then(|file| file.time.as_ref())
        {
            time.check(&schema)?;
        }
        let partitioner = Partitioner::new(&schema, read.default_partition.clone());
        if partitioner.schema().fields().is_empty() {
            return Err(Error::config(
                "all columns are in PARTITIONED BY; at least one column must not be a partition column",
            ));
        }
        content::Portions::new(&read.format, partitioner.schema())?;
        let keys = partitioner.keys();
        let gathers = match read.gathering {
            Gathering::None => false,
            Gathering::Partitions => !keys.is_empty(),
            Gathering::Compaction => true,
        };
        Ok(SinkDescription {
            accepts: read.format.accepts(),
            transactional: true,
            gathered_by: gathers.then(|| keys.to_vec()),
            moves_keys: false,
        })
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        let options = SinkOptions::read(options)?;
        Ok(Box::new(sink::FileWriter::open(options, spec, context)?))
    }

    /// Each subtask has its own files.
    fn partitions_changelogs(&self) -> bool {
        true
    }
}

impl LookupFactory for FileSystem {
    /// Files are not asked by key, but read as a whole.
    fn describe(&self, options: OptionReader<'_>, schema: &Schema, _: &[usize]) -> Result<()> {
        let described = SourceFactory::describe(self, options, schema, &[])?;
        match (described.bounded, described.emits_updates) {
            (true, false) => Ok(()),
            (true, true) => Err(Error::config(
                "connector 'filesystem': a lookup join with a changelog format is not supported yet",
            )),
            (false, _) => Err(Error::config(
                "connector 'filesystem': a table with 'source.monitor-interval' is unbounded and \
             cannot be used in a lookup join; to reload it periodically, set 'lookup.cache' = \
             'FULL' and 'lookup.full-cache.periodic-reload.interval' instead",
            )),
        }
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        context: &LookupContext,
    ) -> Result<(Arc<dyn LookupTable>, LookupOptions)> {
        let mut lookup = SourceOptions::read(options)?.lookup;
        let reload = match lookup.cache {
            CacheKind::Full { reload } => reload,
            _ => None,
        };
        lookup.cache = CacheKind::Full { reload };
        let table = WholeTable::of_source(spec, context, reload, |options, spec, context| {
            let mut options = SourceOptions::read(options)?;
            options.kind = RecordKind::Lookup;
            Ok(Box::new(source::FileReader::open(options, spec, context)?))
        });
        Ok((Arc::new(table), lookup))
    }
}

#[cfg(test)]
pub(crate) const CONNECTORS: weir_connectors_api::ConnectorRegistry =
    weir_connectors_api::ConnectorRegistry::new(&[FACTORIES], weir_connectors_formats::FORMATS);
