//! Turns the values of a batch into text.

use arrow::datatypes::SchemaRef;
use weir_connectors_api::OptionReader;
use weir_connectors_formats::{EncodedRecords, Encoder, Format};
use weir_dataflow::Batch;
use weir_expr::Zone;
pub use weir_session::result_table::Row;
use weir_session::values;

use crate::args::RowFormat;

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

fn encode_text(batch: &Batch, zone: Zone) -> anyhow::Result<Vec<Row>> {
    let data = batch.data();
    let mut rows = vec![Vec::with_capacity(data.num_columns()); data.num_rows()];
    for (field, column) in data.schema_ref().fields().iter().zip(data.columns()) {
        let texts = values::texts(column, &values::type_of(field)?, zone)?;
        for (row, text) in rows.iter_mut().zip(texts) {
            row.push(text);
        }
    }
    Ok(rows)
}
