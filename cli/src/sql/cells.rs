//! Turns the values of a batch into text.

use anyhow::Context;
use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{Field, SchemaRef};
use weir_connectors::OptionReader;
use weir_connectors::format::{EncodedRecords, Encoder, Format};
use weir_dataflow::Batch;
use weir_dataflow::types::LogicalType;
use weir_expr::Zone;
use weir_expr::cast::texts_in_zone;

use crate::args::RowFormat;

/// One text per column; `None` is NULL.
pub type Row = Vec<Option<String>>;

/// Cells as text, or a row as one JSON object (a single cell).
pub enum RowEncoder {
    Text(Zone),
    Json(Box<dyn Encoder>),
}

impl RowEncoder {
    pub fn new(schema: &SchemaRef, format: RowFormat, zone: Zone) -> anyhow::Result<Self> {
        if format != RowFormat::Json {
            return Ok(Self::Text(zone));
        }
        let options = [("format".to_owned(), "json".to_owned())].into();
        let json = Format::required(&OptionReader::new("collect", &options), "")?;
        Ok(Self::Json(json.encoder(schema)?))
    }

    pub fn encode(&mut self, batch: &Batch) -> anyhow::Result<Vec<Row>> {
        match self {
            Self::Json(encoder) => {
                let mut records = EncodedRecords::default();
                encoder.encode(batch, &mut records)?;
                let text = |record: &[u8]| Ok(vec![Some(String::from_utf8(record.to_vec())?)]);
                records.iter().map(text).collect()
            }
            Self::Text(zone) => encode_text(batch, *zone),
        }
    }
}

/// As Flink's client shows them: each value cast to STRING in the session's time zone, bytes in hexadecimal.
fn encode_text(batch: &Batch, zone: Zone) -> anyhow::Result<Vec<Row>> {
    let data = batch.data();
    let mut rows = vec![Vec::with_capacity(data.num_columns()); data.num_rows()];
    for (field, column) in data.schema_ref().fields().iter().zip(data.columns()) {
        let texts = column_texts(field, column, zone)?;
        for (row, text) in rows.iter_mut().zip(texts) {
            row.push(text);
        }
    }
    Ok(rows)
}

fn column_texts(
    field: &Field,
    column: &ArrayRef,
    zone: Zone,
) -> anyhow::Result<Vec<Option<String>>> {
    if let Some(values) = column.as_binary_opt::<i32>() {
        let literal = |bytes: &[u8]| format!("x'{}'", hex::encode(bytes));
        return Ok(values.iter().map(|bytes| bytes.map(literal)).collect());
    }
    let from = LogicalType::from_field(field)
        .with_context(|| format!("column '{}' does not have a SQL type", field.name()))?;
    let texts = texts_in_zone(column, &from, zone)?;
    let texts = texts.as_string::<i32>().iter();
    Ok(texts.map(|text| text.map(str::to_owned)).collect())
}
