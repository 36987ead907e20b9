//! A table with a history, as one subtask sees it: how its two readers are opened, and how its splits and positions are named.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use arrow::temporal_conversions::timestamp_ms_to_datetime;
use bytes::Bytes;
use weir_connectors_api::history::{HistoryOptions, Placement, REFUSAL, REQUIRED, stream_items};
use weir_connectors_api::{ConnectorRegistry, OptionReader, SourceContext};
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::schema::{decode_schema, encode_schema};
use weir_dataflow::types::METADATA_KEY;
use weir_dataflow::{
    Batch, Error, OperatorInfo, Result, SlotWaker, SourceEvent, SourceReader, precision, variant,
};
use weir_proto::v1;
use weir_proto::v1::source_replay::Start;

use super::columns::{KeyColumns, STREAM_KEYS};
use super::state::State;
use super::{Log, Partitions, Position, Positions, Stream};

/// The formats in which a record has at most one row.
const SINGLE_ROW_FORMATS: [&str; 6] = [
    "avro",
    "avro-confluent",
    "avro-glue",
    "protobuf",
    "protobuf-confluent",
    "raw",
];

/// The properties of a table that apply to the check of each of its splits.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rules {
    /// No record can have several rows.
    pub has_single_rows: bool,
    /// Whether equal rows of one position without links count once.
    pub deduplicates: Option<bool>,
}

pub(super) struct Table {
    pub stream: &'static Stream,
    pub connectors: ConnectorRegistry,
    /// Of the stream alone, from its oldest record.
    pub spec: v1::Source,
    pub archive: v1::Source,
    pub context: SourceContext,
    pub archive_keys: KeyColumns,
    /// Of the topic or stream.
    name: String,
    /// The archive's column of links.
    pub link: Option<String>,
    /// The stream's physical columns by which rows are compared, as far as they are read.
    pub shared: Vec<FieldRef>,
    optional_columns: Vec<String>,
    pub allows_gaps: bool,
    pub assumes_complete: bool,
    /// The stream's reader neither fails at a malformed record nor makes a dead letter of it.
    pub drops_malformed: bool,
    pub rules: Rules,
    /// Where a replay ends.
    limits: Option<Positions>,
}

/// The result becomes [`Table::shared`]. A nested column that the query does not read is left out, because the archive's files may lack some of its fields.
fn shared(stream: &Schema, archive: &Schema, read: &Schema) -> Vec<FieldRef> {
    let fields = stream.fields().iter().filter_map(|field| {
        if let Some((_, read)) = read.fields().find(field.name()) {
            return Some(Arc::clone(read));
        }
        let (_, archived) = archive.fields().find(field.name())?;
        let is_comparable =
            archived.data_type() == field.data_type() && !field.data_type().is_nested();
        is_comparable.then(|| Arc::clone(field))
    });
    fields.collect()
}

/// Marks a field, and those of its rows at any depth, so that a file which lacks one is refused.
fn required(field: &Field) -> Field {
    let nested = |field: &FieldRef| Arc::new(required(field));
    let data_type = match field.data_type() {
        DataType::Struct(fields) if !variant::is_variant(field.data_type()) => {
            DataType::Struct(fields.iter().map(nested).collect())
        }
        DataType::List(element) => DataType::List(nested(element)),
        DataType::Map(entries, is_sorted) => DataType::Map(nested(entries), *is_sorted),
        other => other.clone(),
    };
    let metadata = field.metadata().clone().with(REQUIRED, "");
    field
        .clone()
        .with_data_type(data_type)
        .with_metadata(metadata)
}

fn ignores_parse_errors(options: &OptionReader<'_>) -> Result<bool> {
    let mut flags = Vec::new();
    for prefix in ["", "key.", "value."] {
        if let Some(format) = options.text(&format!("{prefix}format")) {
            flags.push(options.flag(&format!("{prefix}{format}.ignore-parse-errors"))?);
        }
    }
    Ok(!flags.is_empty() && !flags.contains(&false))
}

impl Table {
    pub fn new(
        stream: &'static Stream,
        connectors: ConnectorRegistry,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Self> {
        let resolved = connectors.resolved(spec, &context.access, &context.info)?;
        let reader = OptionReader::new(&spec.connector, &resolved.options);
        let mut spec = spec.clone();
        let (Some(options), Some(name), Some(mut archive)) = (
            HistoryOptions::read(&reader)?,
            (stream.name)(&reader)?,
            spec.history.take(),
        ) else {
            return Err(Error::Config(format!(
                "the job graph has an invalid history for table '{}'",
                spec.table
            )));
        };
        connectors.disable_side_effects(&mut archive);
        if let Some((key, [oldest, ..])) = stream.range_options.first() {
            spec.options.insert((*key).to_owned(), (*oldest).to_owned());
        }
        let (split, position) = match options.placement {
            Placement::Position(split, position) => (Some(split.to_owned()), position.to_owned()),
            Placement::Time(column) => (None, column.to_owned()),
        };
        let formats = ["format", "key.format", "value.format"].map(|key| reader.text(key));
        // A Kinesis record can be an aggregate in any format.
        let has_single_rows = stream.partitions.is_some()
            && formats
                .iter()
                .flatten()
                .all(|format| SINGLE_ROW_FORMATS.contains(format));
        let drops_malformed =
            ignores_parse_errors(&reader)? && !context.info.row_problems.has_dead_letter_table();
        let limit = context
            .replay
            .as_ref()
            .and_then(|replay| replay.limit.as_ref());
        let limits = limit.map(|limit| (stream.positions)(&stream_items(&limit.items)));
        let stored = decode_schema(&spec.table_schema)?;
        let archived = decode_schema(&archive.read_schema)?;
        Ok(Self {
            stream,
            connectors,
            spec,
            archive: *archive,
            shared: shared(&stored, &archived, &context.schema),
            context,
            archive_keys: KeyColumns { split, position },
            name,
            link: options.link.map(str::to_owned),
            optional_columns: options
                .optional_columns
                .into_iter()
                .map(str::to_owned)
                .collect(),
            allows_gaps: options.allows_gaps,
            assumes_complete: options.assumes_complete,
            drops_malformed,
            rules: Rules {
                has_single_rows,
                deduplicates: options.deduplicates,
            },
            limits: limits.transpose()?,
        })
    }

    /// Polls a reader of the archive or the stream. Their times are compared as the query sees them, because the job that has
    /// written the archive has cut its own.
    pub fn poll(&self, reader: &mut dyn SourceReader) -> Result<SourceEvent> {
        Ok(match reader.poll()? {
            SourceEvent::Batch { split, batch }
                if self.spec.cuts_times || self.archive.cuts_times =>
            {
                let schema = batch.data().schema();
                let batch = precision::cut_batch(batch, schema.fields())?;
                SourceEvent::Batch { split, batch }
            }
            event => event,
        })
    }

    /// Whether the query reads a column.
    pub fn reads(&self, column: &str) -> bool {
        self.context.schema.fields().find(column).is_some()
    }

    pub fn replay(&self) -> Option<&v1::SourceReplay> {
        self.context.replay.as_ref()
    }

    pub fn is_by_time(&self) -> bool {
        self.archive_keys.split.is_none()
    }

    fn partitions(&self) -> Option<&Partitions> {
        let partitions = self.stream.partitions.as_ref();
        partitions.filter(|_| !self.is_by_time())
    }

    /// Whether positions are the consecutive offsets of partitions.
    pub fn is_dense(&self) -> bool {
        self.partitions().is_some()
    }

    /// Whether this subtask keeps the state of a split.
    pub fn owns(&self, split: &str) -> bool {
        let info = &self.context.info;
        let owner = self.partitions().zip(split.parse().ok());
        owner.map_or(0, |(partitions, number)| {
            (partitions.owner)(&self.name, number, info.parallelism)
        }) == info.subtask
    }

    /// What the application had recorded at the limit of a replay, if that is about the same kind of positions.
    pub fn recorded(&self) -> Result<Option<State>> {
        let limit = self.replay().and_then(|replay| replay.limit.as_ref());
        let state = State::read(limit.map_or(&[], |limit| &limit.items))?;
        if state.as_ref().is_some_and(|state| !state.is_finished()) {
            let cause = "the running version is still reading it; backfill when that has caught up with the stream";
            return Err(Error::Config(self.refusal(cause)));
        }
        Ok(state.filter(|state| state.is_by_time == self.is_by_time()))
    }

    /// See [`Stream::positions`]. Empty for a history by time.
    pub fn positions(&self, items: &[Bytes]) -> Result<Positions> {
        if self.is_by_time() {
            return Ok(Positions::new());
        }
        (self.stream.positions)(&stream_items(items))
    }

    /// A replay ends at the returned position in a split of the stream, or reads the whole split if there is none.
    pub fn limit(&self, split: &str) -> Option<Position> {
        let limits = self.limits.as_ref()?;
        // A shard that was read to its end has left the positions to shards with higher numbers.
        let has_ended =
            self.stream.partitions.is_none() && limits.keys().any(|other| other.as_str() > split);
        limits
            .get(split)
            .copied()
            .or((!has_ended).then_some(Position::ZERO))
    }

    /// A replay needs the positions at which the application's input began in the splits of this subtask.
    pub fn origins(&self) -> Result<Positions> {
        let first = self
            .replay()
            .and_then(|replay| replay.first_positions.as_ref());
        let mut origins = Positions::new();
        if let Some((first, limits)) = first.zip(self.limits.as_ref()).filter(|_| self.is_dense()) {
            // A partition that has appeared later was read from its beginning.
            origins.extend(limits.keys().map(|name| (name.clone(), Position::ZERO)));
            origins.extend(self.positions(&first.items)?);
        }
        origins.extend(self.recorded()?.unwrap_or_default().first);
        origins.retain(|name, _| self.owns(name));
        Ok(origins)
    }

    /// Of the first columns, which are those that the query reads.
    pub fn batch(&self, columns: &[ArrayRef]) -> Result<Batch> {
        let schema = Arc::clone(&self.context.schema);
        let columns = columns[..schema.fields().len()].to_vec();
        Ok(Batch::inserts(RecordBatch::try_new(schema, columns)?))
    }

    /// The stream as if the table had no history.
    pub fn open_stream(&self, context: SourceContext) -> Result<Box<dyn SourceReader>> {
        self.connectors.open_source(&self.spec, context)
    }

    /// The stream as it follows the history. If it cannot start at `state.next`, it appends the columns of [`STREAM_KEYS`].
    pub fn open_continuation(&self, state: &State) -> Result<Box<dyn SourceReader>> {
        let (mut spec, mut context) = (self.spec.clone(), self.context.clone());
        context.restored = if state.is_loading {
            Vec::new()
        } else {
            stream_items(&context.restored)
        };
        let mut start = Start::Oldest;
        match self.partitions() {
            _ if state.next.is_empty() => {}
            Some(partitions) => {
                (partitions.start_at)(&mut spec.options, &state.next);
                // The options then decide, and a replay still checks its input.
                start = Start::Unknown;
            }
            None => self.read_with_keys(
                self.context.schema.fields().to_vec(),
                &mut spec,
                &mut context,
            ),
        }
        if let Some(replay) = &mut context.replay
            && replay.limit.is_some()
        {
            replay.set_start(start);
        }
        self.connectors.open_source(&spec, context)
    }

    /// Lets the stream deliver these columns, and then those of [`STREAM_KEYS`].
    fn read_with_keys(
        &self,
        mut fields: Vec<FieldRef>,
        spec: &mut v1::Source,
        context: &mut SourceContext,
    ) {
        let data_type = self
            .stream
            .partitions
            .as_ref()
            .map_or(DataType::Utf8, |_| DataType::Int64);
        for (name, key) in STREAM_KEYS.into_iter().zip(self.stream.metadata) {
            let field = Field::new(name, data_type.clone(), true);
            fields.push(field.with_metadata([(METADATA_KEY, key)]).into());
        }
        context.schema = Arc::new(Schema::new(fields));
        spec.read_schema = encode_schema(&context.schema);
    }

    /// The subtask's splits from their oldest records to their present ends, with the columns that are compared.
    pub fn open_overlap(
        &self,
        waker: SlotWaker,
        problems: RowProblems,
    ) -> Result<Box<dyn SourceReader>> {
        let mut spec = self.spec.clone();
        spec.skipped_records.clear();
        self.connectors.disable_side_effects(&mut spec);
        let mut context = self.side_context(waker);
        context.info.subtask = self.context.info.subtask;
        context.info.parallelism = self.context.info.parallelism;
        context.info.row_problems = problems;
        context.replay = Some(v1::SourceReplay::default());
        let metadata = self
            .context
            .schema
            .fields()
            .iter()
            .filter(|field| !self.shared.contains(field));
        let fields = self.shared.iter().chain(metadata).cloned().collect();
        self.read_with_keys(fields, &mut spec, &mut context);
        self.connectors.open_source(&spec, context)
    }

    /// For a reader of a whole table outside the subtask's state. It makes no dead letters, because every subtask and attempt would.
    fn side_context(&self, waker: SlotWaker) -> SourceContext {
        let info = self.context.info.clone();
        SourceContext {
            info: OperatorInfo {
                // Its row problems are not those of the stream.
                name: format!("History: {}", self.archive.table).into(),
                subtask: 0,
                parallelism: 1,
                row_problems: info.row_problems.clone().for_attempt(),
                ..info
            },
            restored: Vec::new(),
            replay: None,
            sinks: Vec::new(),
            wait: std::time::Duration::ZERO,
            waker,
            ..self.context.clone()
        }
    }

    /// Reads all columns of the archive. Its files must have those that the query reads.
    pub fn open_archive(&self, waker: SlotWaker) -> Result<Box<dyn SourceReader>> {
        let wanted = |field: &FieldRef| {
            let Ok(read) = self.context.schema.field_with_name(field.name()) else {
                return Field::clone(field);
            };
            // It may have fewer fields of a ROW.
            let read = read.clone().with_metadata(field.metadata().clone());
            let mut optional = self.optional_columns.iter().chain(&self.link);
            if optional.any(|name| name == field.name()) {
                read
            } else {
                required(&read)
            }
        };
        let all = decode_schema(&self.archive.read_schema)?;
        let schema = Arc::new(Schema::new(Vec::from_iter(all.fields().iter().map(wanted))));
        let spec = v1::Source {
            read_schema: encode_schema(&schema),
            ..self.archive.clone()
        };
        let mut context = self.side_context(waker);
        context.schema = schema;
        self.connectors.open_source(&spec, context)
    }

    /// Blocks.
    pub fn logs(&self) -> Result<Vec<Log>> {
        let (connectors, context) = (self.connectors, &self.context);
        let spec = connectors.resolved(&self.spec, &context.access, &context.info)?;
        (self.stream.logs)(&OptionReader::new(&spec.connector, &spec.options), context)
    }

    /// The records of a split that `weir app skip-record` has named.
    pub fn skipped(&self, split: &str) -> Vec<Position> {
        let name = match self.stream.partitions {
            Some(_) => format!("{}:{split}", self.name),
            None => split.to_owned(),
        };
        let skipped = self
            .spec
            .skipped_records
            .iter()
            .filter(|record| record.split == name);
        skipped
            .filter_map(|record| record.offset.parse().ok())
            .collect()
    }

    /// Such as "offset 7 of partition 2".
    pub fn describe(&self, split: &str, position: Position) -> String {
        let [split_term, position_term] = self.stream.terms;
        if !self.is_by_time() {
            return format!("{position_term} {position} of {split_term} {split}");
        }
        let ms = position.to_i128().and_then(|ms| ms.try_into().ok());
        let time = ms.and_then(timestamp_ms_to_datetime).unwrap_or_default();
        format!("{} = {time}", self.archive_keys.position)
    }

    pub fn refusal(&self, cause: impl std::fmt::Display) -> String {
        format!(
            "table '{}' {REFUSAL} '{}': {cause}",
            self.spec.table, self.archive.table
        )
    }

    /// Turns an error about the archive into a refusal.
    pub fn refuse(&self, error: Error) -> Error {
        match error {
            Error::Config(cause) => Error::Config(self.refusal(cause)),
            other => other,
        }
    }
}
