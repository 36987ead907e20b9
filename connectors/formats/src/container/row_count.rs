//! Some Parquet writers leave the footer's row count at zero. The library limits its batches to that count, and would read no row.

use std::sync::Arc;

use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::errors::Result;
use parquet::file::metadata::{FileMetaData, ParquetMetaData, RowGroupMetaData};

/// Takes a missing row count from the row groups.
pub(super) fn corrected(metadata: ArrowReaderMetadata) -> Result<ArrowReaderMetadata> {
    let footer = metadata.metadata().file_metadata();
    if footer.num_rows() > 0 {
        return Ok(metadata);
    }
    let groups = metadata.metadata().row_groups();
    let rows = groups.iter().map(RowGroupMetaData::num_rows);
    let footer = FileMetaData::new(
        footer.version(),
        rows.fold(0, i64::saturating_add),
        footer.created_by().map(str::to_owned),
        footer.key_value_metadata().cloned(),
        footer.schema_descr_ptr(),
        footer.column_orders().cloned(),
    );
    let corrected = ParquetMetaData::new(footer, groups.to_vec());
    ArrowReaderMetadata::try_new(Arc::new(corrected), ArrowReaderOptions::new())
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int32Array, RecordBatch};
    use parquet::arrow::ArrowWriter;

    use super::*;

    #[test]
    fn the_row_groups_replace_a_count_of_zero() {
        let column: ArrayRef = Arc::new(Int32Array::from(vec![1, 2]));
        let rows = RecordBatch::try_from_iter([("n", column)]).unwrap();
        let mut writer = ArrowWriter::try_new(Vec::<u8>::new(), rows.schema(), None).unwrap();
        writer.write(&rows).unwrap();
        let written = writer.close().unwrap();
        let schema = written.file_metadata().schema_descr_ptr();
        let footer = FileMetaData::new(1, 0, None, None, schema, None);
        let wrong = Arc::new(ParquetMetaData::new(footer, written.row_groups().to_vec()));
        let wrong = ArrowReaderMetadata::try_new(wrong, ArrowReaderOptions::new()).unwrap();
        let metadata = corrected(wrong).unwrap();
        assert_eq!(metadata.metadata().file_metadata().num_rows(), 2);
    }
}
