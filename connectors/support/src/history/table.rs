//! A table with a history, as one subtask sees it: how its two readers are opened, and how its splits and positions are named.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use arrow::temporal_conversions::timestamp_ms_to_datetime;
use bytes::Bytes;
use weir_connectors_api::history::{ALLOW_GAPS, HistoryOptions, Placement, REFUSAL, stream_items};
use weir_connectors_api::{ConnectorRegistry, OptionReader, SourceContext};
use weir_dataflow::schema::{decode_schema, encode_schema};
use weir_dataflow::types::METADATA_KEY;
use weir_dataflow::{Batch, Error, OperatorInfo, Result, SlotWaker, SourceReader};
use weir_proto::v1;
use weir_proto::v1::source_replay::Start;

use super::columns::KeyColumns;
use super::state::State;
use super::switch::Gap;
use super::{Log, Partitions, Position, Positions, Stream};
use crate::missing_input::MissingInput;

/// The metadata columns by which the stream's rows are compared with the history.
const STREAM_KEYS: [&str; 2] = ["$split", "$position"];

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
    pub allows_gaps: bool,
    /// `None` if equal rows of one position may be repeated ones or the parts of a record.
    pub deduplicates: Option<bool>,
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
        // A Kinesis record can be an aggregate in any format.
        let format = reader.text("value.format").or(reader.text("format"));
        let has_single_rows =
            stream.partitions.is_some() && !matches!(format, Some("json" | "csv"));
        Ok(Self {
            stream,
            connectors,
            spec,
            archive: *archive,
            context,
            archive_keys: KeyColumns { split, position },
            name,
            allows_gaps: options.allows_gaps,
            deduplicates: options.deduplicates.or(has_single_rows.then_some(true)),
        })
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

    pub fn stream_keys(&self) -> KeyColumns {
        if self.is_by_time() {
            return self.archive_keys.clone();
        }
        let [split, position] = STREAM_KEYS.map(str::to_owned);
        KeyColumns {
            split: Some(split),
            position,
        }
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

    /// The stream as it follows the history. If it cannot start at `state.next`, it appends the columns of [`Self::stream_keys`].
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
            // The planner keeps a time column.
            None if self.is_by_time() => {}
            None => {
                let mut fields = context.schema.fields().to_vec();
                for (name, key) in STREAM_KEYS.into_iter().zip(self.stream.metadata) {
                    let metadata = [(METADATA_KEY.to_owned(), key.to_owned())];
                    let field = Field::new(name, DataType::Utf8, true).with_metadata(metadata);
                    fields.push(field.into());
                }
                context.schema = Arc::new(Schema::new(fields));
                spec.read_schema = encode_schema(&context.schema);
            }
        }
        if let Some(replay) = &mut context.replay
            && replay.limit.is_some()
        {
            replay.set_start(start);
        }
        self.connectors.open_source(&spec, context)
    }

    /// For a reader of a whole table outside the subtask's state. It makes no dead letters, because every subtask and attempt would.
    pub fn side_context(&self, waker: SlotWaker) -> SourceContext {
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

    /// Reads the archive's keys and its columns of the same names as the stream's, or all of it.
    pub fn open_archive(&self, waker: SlotWaker, is_whole: bool) -> Result<Box<dyn SourceReader>> {
        let keys = &self.archive_keys;
        let wanted = |field: &FieldRef| match self.context.schema.field_with_name(field.name()) {
            _ if is_whole && self.context.schema.index_of(field.name()).is_err() => {
                Some(Field::clone(field))
            }
            // It may have fewer fields of a ROW.
            Ok(read) => Some(read.clone().with_metadata(field.metadata().clone())),
            Err(_) => (keys.position == *field.name() || keys.split.as_ref() == Some(field.name()))
                .then(|| Field::clone(field)),
        };
        let all = decode_schema(&self.archive.read_schema)?;
        let fields = Vec::from_iter(all.fields().iter().filter_map(wanted));
        let schema = Arc::new(Schema::new(fields));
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

    /// As [`v1::RecordPosition`] names a split.
    pub fn record_split(&self, split: &str) -> String {
        if self.is_dense() {
            format!("{}:{split}", self.name)
        } else {
            split.to_owned()
        }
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

    /// Fails unless the gap is accepted.
    pub fn report(&self, split: &str, gap: &Gap) -> Result<()> {
        let whole = if self.is_by_time() {
            String::new()
        } else {
            format!(" of {} {split}", self.stream.terms[0])
        };
        let at = |position: &Position| self.describe(split, *position);
        let cause = match gap {
            Gap::BeforeStream(last, oldest) => {
                let last = last.map(|last| format!("ends at {}", at(&last)));
                let oldest = oldest.map(|oldest| format!("begins at {}", at(&oldest)));
                let archive = last.unwrap_or(format!("has no rows{whole}"));
                let stream = oldest.unwrap_or(format!("has no records{whole} left"));
                format!("{archive}, but the stream {stream}")
            }
            Gap::Pruned(next) => format!("no longer has the records from {} on", at(next)),
            Gap::Compacted(next) => format!(
                "lacks the records from {} on, which compaction may have removed from the topic",
                at(next)
            ),
            Gap::Within(missing) => format!(
                "lacks the records from {} to {}, which the stream may no longer have",
                at(&missing.start),
                at(&(missing.end - Position::ONE))
            ),
        };
        let cause = self.refusal(format!("there is a gap, because the archive {cause}"));
        match &self.context.replay {
            _ if self.allows_gaps => tracing::warn!("{cause}; '{ALLOW_GAPS}' accepts that"),
            Some(replay) if replay.limit.is_some() || replay.accepts_missing_input => {
                MissingInput::of(replay).report(cause)?
            }
            _ => {
                return Err(Error::Config(format!(
                    "{cause}. Add the missing records to the archive. If there are none, or they are not needed, set '{ALLOW_GAPS}' = 'true'"
                )));
            }
        }
        Ok(())
    }
}
