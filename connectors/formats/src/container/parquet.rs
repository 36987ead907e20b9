//! Parquet. Timestamps are written as 64-bit numbers with their unit; the 96-bit ones of older writers are read.
//!
//! Nanoseconds are written only on request, because Spark refuses them and other engines misread them.

use std::fs::File;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef, TimeUnit};
use parquet::arrow::arrow_reader::ArrowReaderMetadata;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::basic::{BrotliLevel, Compression, GzipLevel, ZstdLevel};
use parquet::file::properties::{WriterProperties, WriterVersion};
use weir_common::limits::BATCH_ROWS;
use weir_connectors_api::OptionReader;
use weir_connectors_api::options::quoted;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Error, Result, uuids};

use super::annotations::{annotated_schema, uuid_annotation};
use super::parquet_reader::{FlinkZone, Reader, Selection, text};
use super::parquet_writer::ParquetWriter;
use super::{Rows, failed, row_count, until_error};
use crate::conform::{self, Purpose, Rules};
use crate::scalar::Tolerance;

/// A row group is complete when it is that large. Hadoop's default is 128 MB.
const BLOCK_BYTES: u64 = 32 << 20;
/// The name that Flink gives to the schema of its files.
const FLINK_SCHEMA: &str = "flink_schema";

/// The options `parquet.*`.
#[derive(Debug, Clone)]
pub struct ParquetFiles {
    properties: Arc<WriterProperties>,
    block_bytes: usize,
    batch_rows: usize,
    is_utc: Option<bool>,
    rules: Rules,
    /// Of written timestamps. By default each column's own, but at most microseconds.
    unit: Option<TimeUnit>,
    unit_option: String,
}

impl ParquetFiles {
    pub fn read(options: &OptionReader<'_>, prefix: &str) -> Result<Self> {
        let key = |name: &str| format!("{prefix}{name}");
        let int64 = key("write.int64.timestamp");
        if options.boolean(&int64)? == Some(false) {
            return Err(Error::Config(format!(
                "option '{int64}' = 'false' is not supported: timestamps are always written as \
                 INT64, which Flink can read, and INT96 is read without the option; remove it"
            )));
        }
        let unit_option = key("timestamp.time.unit");
        let unit = options.choice(&unit_option, &["millis", "micros", "nanos"])?;
        let block = options.memory(&key("block.size"))?;
        let batch = options.integer(&key("batch-size"), 1..=i64::from(i32::MAX))?;
        Ok(Self {
            properties: Arc::new(properties(options, prefix)?),
            block_bytes: size(block.unwrap_or(BLOCK_BYTES)),
            batch_rows: batch.map_or(BATCH_ROWS, |rows| BATCH_ROWS.min(rows as usize)),
            is_utc: options.boolean(&key("utc-timezone"))?,
            rules: Rules {
                purpose: Purpose::ReadParquet,
                tolerance: Tolerance::read(options, prefix)?,
            },
            unit: unit.map(|unit| match unit {
                "millis" => TimeUnit::Millisecond,
                "micros" => TimeUnit::Microsecond,
                _ => TimeUnit::Nanosecond,
            }),
            unit_option,
        })
    }

    pub(super) fn open(&self, file: File, read: &SchemaRef, skip: u64) -> Result<Rows, String> {
        let metadata = ArrowReaderMetadata::load(&file, Default::default());
        let metadata = metadata.and_then(row_count::corrected).map_err(text)?;
        refuse_lzo(&metadata)?;
        let metadata = super::int96::with_units(&file, metadata, read, self.rules).map_err(text)?;
        let mut roots = roots(metadata.schema(), read)?;
        roots.sort_unstable();
        roots.dedup();
        let zone = match self.is_utc {
            Some(false) => Some(FlinkZone::Local),
            // Flink's default is 'false', and the managed service runs in UTC.
            None if metadata.parquet_schema().name() == FLINK_SCHEMA => Some(FlinkZone::Utc),
            _ => None,
        };
        let selection = Selection {
            file,
            metadata,
            roots,
            read: Arc::clone(read),
            batch_rows: self.batch_rows,
            zone,
            rules: self.rules,
        };
        let mut reader = Reader::new(selection, usize::try_from(skip).unwrap_or(usize::MAX))?;
        Ok(until_error(move || reader.next_rows()))
    }

    pub(super) fn check_rows(&self, rows: &RecordBatch) -> Result<()> {
        let unfit =
            |reason: String| Error::Data(format!("cannot write a row in Parquet: {reason}"));
        for (field, values) in rows.schema_ref().fields().iter().zip(rows.columns()) {
            let convert = |values: &ArrayRef, to: &Field| {
                let converted = conform::column(values, to, Purpose::Write);
                converted.map_err(|misfit| unfit(misfit.in_field(field.name()).to_string()))
            };
            let own = stored_field(field, field.name(), &|own| own);
            let written = stored_field(field, field.name(), &|own| self.written_unit(own));
            if written == own {
                continue;
            }
            let converted = convert(values, &written)?;
            if self.unit.is_none() && convert(&converted, &own)? != convert(values, &own)? {
                return Err(unfit(format!(
                    "column '{}' has a timestamp with nanoseconds, which Spark and other readers \
                     cannot read; set '{}' to 'micros' to drop them, or to 'nanos' to keep them",
                    field.name(),
                    self.unit_option
                )));
            }
        }
        Ok(())
    }

    fn written_unit(&self, own: TimeUnit) -> TimeUnit {
        self.unit.unwrap_or(own.min(TimeUnit::Microsecond))
    }

    pub(super) fn create(&self, file: File, schema: &SchemaRef) -> Result<Box<ParquetWriter>> {
        check(schema)?;
        let fields = stored(schema.fields(), &|own| self.written_unit(own));
        let schema: SchemaRef = Arc::new(Schema::new(fields));
        let properties = self.properties.as_ref().clone();
        let annotated = annotated_schema(&schema, &uuid_annotation);
        let annotated = annotated.map_err(|error| failed("parquet", error))?;
        let options = ArrowWriterOptions::new().with_parquet_schema(annotated);
        let mut writer = ParquetWriter::new(file, schema, properties, options, self.block_bytes);
        writer.is_local = self.is_utc == Some(false);
        Ok(Box::new(writer))
    }
}

fn size(bytes: u64) -> usize {
    usize::try_from(bytes.max(1)).unwrap_or(usize::MAX)
}

/// The options that Flink passes on to Hadoop's Parquet writer.
fn properties(options: &OptionReader<'_>, prefix: &str) -> Result<WriterProperties> {
    let key = |name: &str| format!("{prefix}{name}");
    let mut properties = WriterProperties::builder()
        .set_compression(compression(options, &key("compression"))?)
        .set_dictionary_enabled(options.boolean(&key("enable.dictionary"))?.unwrap_or(true));
    if let Some(bytes) = options.memory(&key("page.size"))? {
        properties = properties.set_data_page_size_limit(size(bytes));
    }
    if let Some(bytes) = options.memory(&key("dictionary.page.size"))? {
        properties = properties.set_dictionary_page_size_limit(size(bytes));
    }
    let versions = &["v1", "v2", "PARQUET_1_0", "PARQUET_2_0"];
    if let Some("v2" | "PARQUET_2_0") = options.choice(&key("writer.version"), versions)? {
        properties = properties.set_writer_version(WriterVersion::PARQUET_2_0);
    }
    // Padding aligns row groups with HDFS blocks, and rows always match the schema.
    options.memory(&key("writer.max-padding"))?;
    options.boolean(&key("validation"))?;
    Ok(properties.build())
}

fn compression(options: &OptionReader<'_>, key: &str) -> Result<Compression> {
    const CODECS: &[&str] = &[
        "SNAPPY",
        "UNCOMPRESSED",
        "GZIP",
        "ZSTD",
        "LZ4_RAW",
        "LZ4",
        "BROTLI",
        "LZO",
    ];
    Ok(match options.choice(key, CODECS)? {
        None | Some("SNAPPY") => Compression::SNAPPY,
        Some("UNCOMPRESSED") => Compression::UNCOMPRESSED,
        Some("GZIP") => Compression::GZIP(GzipLevel::default()),
        Some("ZSTD") => Compression::ZSTD(ZstdLevel::default()),
        Some("LZ4_RAW") => Compression::LZ4_RAW,
        Some("LZ4") => Compression::LZ4,
        Some("BROTLI") => Compression::BROTLI(BrotliLevel::default()),
        Some(other) => {
            let supported = quoted(CODECS.iter().copied().filter(|codec| *codec != other));
            return Err(Error::Config(format!(
                "option '{key}' = '{other}' is not supported yet; supported values: {supported}"
            )));
        }
    })
}

fn refuse_lzo(metadata: &ArrowReaderMetadata) -> Result<(), String> {
    let groups = metadata.metadata().row_groups().iter();
    let mut chunks = groups.flat_map(|group| group.columns());
    let reason = "LZO compression is not supported; write the file with another codec";
    chunks
        .all(|chunk| chunk.compression() != Compression::LZO)
        .ok_or_else(|| reason.to_owned())
}

/// The indexes of the file's columns that are read.
fn roots(file: &Schema, read: &Schema) -> Result<Vec<usize>, String> {
    let names: Vec<&str> = file.fields().iter().map(|it| it.name().as_str()).collect();
    let found = read.fields().iter().filter_map(|column| {
        let found = conform::find(&names, column.name(), read.fields());
        let found = found.map_err(|misfit| misfit.in_field(column.name()).to_string());
        found.transpose()
    });
    found.collect()
}

/// Whether Parquet can hold the columns.
pub(super) fn check(schema: &SchemaRef) -> Result<()> {
    for column in schema.fields() {
        let alone = Schema::new([Arc::clone(column)]);
        let mut types = alone
            .flattened_fields()
            .into_iter()
            .filter_map(LogicalType::from_field);
        let unsupported = types.find(|of| {
            matches!(
                of,
                LogicalType::IntervalYearMonth | LogicalType::IntervalDayTime | LogicalType::Null
            )
        });
        if let Some(of) = unsupported {
            return Err(Error::Config(format!(
                "format 'parquet' does not support the type {of} of column '{}'; cast it to a number or a string",
                column.name()
            )));
        }
    }
    Ok(())
}

/// The fields as they are written: without Weir's metadata, with the format's names for the parts of lists and maps, and with each timestamp
/// in the `unit` for its own.
fn stored(fields: &Fields, unit: &dyn Fn(TimeUnit) -> TimeUnit) -> Fields {
    let stored = |field: &FieldRef| stored_field(field, field.name(), unit);
    fields.iter().map(stored).collect()
}

fn stored_field(field: &Field, name: &str, unit: &dyn Fn(TimeUnit) -> TimeUnit) -> FieldRef {
    let inner = match field.data_type() {
        DataType::List(element) => DataType::List(stored_field(element, "element", unit)),
        DataType::Map(entries, sorted) => {
            DataType::Map(stored_field(entries, "key_value", unit), *sorted)
        }
        DataType::Struct(fields) => DataType::Struct(stored(fields, unit)),
        DataType::Timestamp(own, zone) => DataType::Timestamp(unit(*own), zone.clone()),
        other => other.clone(),
    };
    Arc::new(uuids::labelled(Field::new(
        name,
        inner,
        field.is_nullable(),
    )))
}
