//! A record as one short line of text.

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::FieldRef;
use arrow::util::display::{ArrayFormatter, FormatOptions};

const MAX_BYTES: usize = 400;

/// The data that a problem concerns.
#[derive(Clone, Copy, Default)]
pub enum Record<'a> {
    #[default]
    Unknown,
    /// As the external system has it.
    Bytes(&'a [u8]),
    /// The row with this index.
    Row(&'a RecordBatch, usize),
}

impl Record<'_> {
    pub(super) fn excerpt(self) -> String {
        match self {
            Self::Bytes(bytes) => excerpt(bytes),
            Self::Row(rows, row) if row < rows.num_rows() => {
                excerpt(row_text(rows, row).as_bytes())
            }
            Self::Row(..) | Self::Unknown => String::new(),
        }
    }
}

fn row_text(rows: &RecordBatch, row: usize) -> String {
    let options = FormatOptions::default().with_null("NULL");
    let cell = |(field, column): (&FieldRef, &ArrayRef)| {
        let value = ArrayFormatter::try_new(column.as_ref(), &options)
            .and_then(|formatter| formatter.value(row).try_to_string());
        format!("{}={}", field.name(), value.as_deref().unwrap_or("?"))
    };
    let columns = rows.schema_ref().fields().iter().zip(rows.columns());
    Vec::from_iter(columns.map(cell)).join(", ")
}

/// The beginning of `bytes`, with control characters and invalid UTF-8 escaped.
pub(super) fn excerpt(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes[..bytes.len().min(MAX_BYTES)].utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() {
                text.extend(character.escape_default());
            } else {
                text.push(character);
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    if bytes.len() > MAX_BYTES {
        text.push_str("...");
    }
    text
}
