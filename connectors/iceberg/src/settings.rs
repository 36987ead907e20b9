//! The table properties that decide how data files are written.

use std::collections::HashMap;

use parquet::basic::{BrotliLevel, Compression, GzipLevel, ZstdLevel};
use parquet::file::properties::WriterProperties;
use weir_connectors_api::{OptionReader, Options};
use weir_dataflow::{Error, Result};

use crate::CONNECTOR;

pub(crate) const UPSERT: &str = "write.upsert.enabled";

/// Which statistics of a column go into manifests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    None,
    Counts,
    /// Strings and bytes are cut to this length.
    Bounds(usize),
}

pub(crate) struct Settings {
    pub file_bytes: u64,
    pub row_group_bytes: usize,
    pub parquet: WriterProperties,
    pub data_path: Option<String>,
    default_detail: Detail,
    details: HashMap<String, Detail>,
}

impl Settings {
    /// Of several values for one key, the last applies. The defaults are those of a new Iceberg table.
    pub(crate) fn read<'a>(
        properties: impl Iterator<Item = (&'a String, &'a String)>,
    ) -> Result<Self> {
        let mut merged = Options::new();
        merged.extend(properties.map(|(key, value)| (key.clone(), value.clone())));
        let reader = OptionReader::new(CONNECTOR, &merged);
        reader.boolean(UPSERT)?;
        let size = |key: &str, default: usize| -> Result<usize> {
            let size = reader.integer(key, 1..=i64::MAX)?;
            Ok(size.map_or(default, |size| size as usize))
        };
        let parquet = WriterProperties::builder()
            .set_compression(compression(&reader)?)
            .set_data_page_size_limit(size("write.parquet.page-size-bytes", 1 << 20)?)
            .set_data_page_row_count_limit(size("write.parquet.page-row-limit", 20_000)?)
            .set_dictionary_page_size_limit(size("write.parquet.dict-size-bytes", 2 << 20)?);
        let mut details = HashMap::new();
        for key in merged.keys() {
            if let Some(column) = key.strip_prefix("write.metadata.metrics.column.") {
                details.insert(column.to_owned(), detail(&reader, key)?);
            }
        }
        Ok(Self {
            file_bytes: size("write.target-file-size-bytes", 512 << 20)? as u64,
            row_group_bytes: size("write.parquet.row-group-size-bytes", 128 << 20)?,
            parquet: parquet.build(),
            data_path: reader.owned("write.data.path"),
            default_detail: detail(&reader, "write.metadata.metrics.default")?,
            details,
        })
    }

    pub(crate) fn detail(&self, column: &str) -> Detail {
        *self.details.get(column).unwrap_or(&self.default_detail)
    }
}

fn compression(reader: &OptionReader<'_>) -> Result<Compression> {
    const LEVEL: &str = "write.parquet.compression-level";
    let codecs = &[
        "zstd",
        "gzip",
        "brotli",
        "snappy",
        "lz4",
        "lz4_raw",
        "uncompressed",
    ];
    let level = reader.integer(LEVEL, 0..=22)?;
    let compression = match reader.choice("write.parquet.compression-codec", codecs)? {
        None | Some("zstd") => ZstdLevel::try_new(level.unwrap_or(1) as i32).map(Compression::ZSTD),
        Some("gzip") => GzipLevel::try_new(level.unwrap_or(6) as u32).map(Compression::GZIP),
        Some("brotli") => BrotliLevel::try_new(level.unwrap_or(1) as u32).map(Compression::BROTLI),
        Some("snappy") => Ok(Compression::SNAPPY),
        Some("lz4") => Ok(Compression::LZ4),
        Some("lz4_raw") => Ok(Compression::LZ4_RAW),
        Some(_) => Ok(Compression::UNCOMPRESSED),
    };
    compression.map_err(|error| {
        Error::Config(format!("option '{LEVEL}' does not suit the codec: {error}"))
    })
}

fn detail(reader: &OptionReader<'_>, key: &str) -> Result<Detail> {
    let text = reader.text(key).unwrap_or("truncate(16)").to_lowercase();
    match text.as_str() {
        "none" => Ok(Detail::None),
        "counts" => Ok(Detail::Counts),
        "full" => Ok(Detail::Bounds(usize::MAX)),
        other => other
            .strip_prefix("truncate(")
            .and_then(|rest| rest.strip_suffix(')')?.parse::<usize>().ok())
            .filter(|length| *length > 0)
            .map(Detail::Bounds)
            .ok_or_else(|| {
                reader.invalid(key, other, "'none', 'counts', 'truncate(length)' or 'full'")
            }),
    }
}
