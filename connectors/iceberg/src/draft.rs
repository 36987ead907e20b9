//! A Parquet file on its way from a temporary file to the table's storage.

use std::fs::File;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use iceberg::spec::Schema;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use weir_common::platform::path_of_open_file;
use weir_connectors_formats::container::ParquetWriter;
use weir_dataflow::{Error, Result};

use crate::external;
use crate::partition::Partition;
use crate::settings::Settings;
use crate::share::WrittenFile;
use crate::statistics;
use crate::target::Target;

/// The file has no name, so a killed process leaves nothing behind.
pub(crate) struct Draft {
    file: File,
    encoder: ParquetWriter,
}

impl Draft {
    pub(crate) fn new(schema: &SchemaRef, settings: &Settings) -> Result<Self> {
        let failed = |error| Error::io("cannot create a temporary file", error);
        let file = tempfile::tempfile().map_err(failed)?;
        let encoder = ParquetWriter::new(
            file.try_clone().map_err(failed)?,
            Arc::clone(schema),
            settings.parquet.clone(),
            ArrowWriterOptions::new().with_skip_arrow_metadata(true),
            settings.row_group_bytes,
        );
        Ok(Self { file, encoder })
    }

    pub(crate) fn write(&mut self, rows: &RecordBatch) -> Result<()> {
        self.encoder.write(rows)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.encoder.bytes()
    }

    /// Completes the file, and returns its upload. The statistics have the types of `schema`.
    pub(crate) fn finish(
        self,
        url: String,
        partition: Partition,
        schema: &Schema,
        target: &Target,
    ) -> Result<impl Future<Output = Result<WrittenFile>> + use<>> {
        let (file, footer) = (self.file, self.encoder.finish()?);
        let columns = statistics::of_file(&footer, schema, &target.layout.settings);
        let files = target.files.clone();
        Ok(async move {
            let (store, name) = files.file(&url)?;
            let stored = store.put_file(name, &path_of_open_file(&file)).await;
            let stored = stored.map_err(|error| external(error.to_string()))?;
            let groups = footer.row_groups().iter();
            let offsets =
                groups.filter_map(|group| Some(group.columns().first()?.byte_range().0 as i64));
            Ok(WrittenFile {
                url,
                partition,
                rows: footer.file_metadata().num_rows() as u64,
                bytes: stored.size_bytes,
                row_group_offsets: offsets.collect(),
                columns,
            })
        })
    }
}
