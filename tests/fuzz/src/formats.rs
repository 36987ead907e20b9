//! Decodes records into columns of all kinds of types.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use weir_connectors_api::OptionReader;
use weir_connectors_formats::{EncodedRecords, Format};
use weir_dataflow::Batch;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::types::{BYTES, STRING};

fn field(logical_type: LogicalType) -> Box<LogicalField> {
    Box::new(LogicalField::nullable(logical_type))
}

fn flat_types() -> Vec<LogicalType> {
    let members = [("x", LogicalType::Int), ("y", STRING)];
    let members = members.map(|(name, member)| (name.to_owned(), *field(member)));
    vec![
        LogicalType::BigInt,
        STRING,
        LogicalType::Boolean,
        LogicalType::Double,
        LogicalType::Decimal(20, 4),
        LogicalType::Date,
        LogicalType::Time(3),
        LogicalType::Timestamp(9),
        LogicalType::TimestampLtz(3),
        BYTES,
        LogicalType::Array(field(LogicalType::TinyInt)),
        LogicalType::Row(members.to_vec()),
    ]
}

/// The columns are named `a`, `b` and so on.
fn schema(types: Vec<LogicalType>) -> SchemaRef {
    let fields = ('a'..)
        .zip(types)
        .map(|(name, column)| field(column).to_field(&name.to_string()));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// The types that CSV supports.
pub fn flat_schema() -> SchemaRef {
    schema(flat_types())
}

pub fn nested_schema() -> SchemaRef {
    let mut types = flat_types();
    let rows = LogicalType::Array(field(types[types.len() - 1].clone()));
    types.push(LogicalType::Map(field(STRING), field(rows)));
    types.push(LogicalType::Multiset(field(STRING)));
    schema(types)
}

/// Decodes the lines of `input` with the options that its first byte selects, and encodes the rows again.
pub fn decode(variants: &[&[(&str, &str)]], schema: &SchemaRef, input: &[u8]) {
    let Some((selector, lines)) = input.split_first() else {
        return;
    };
    let options = variants[usize::from(*selector) % variants.len()].iter();
    let options: BTreeMap<String, String> = options
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    let format =
        Format::required(&OptionReader::new("kafka", &options), "").expect("valid options");
    let records: Vec<&[u8]> = lines.split(|byte| *byte == b'\n').collect();
    let mut decoder = format.decoder(schema, schema).expect("supported types");
    match decoder.decode(&records) {
        Ok(decoded) => {
            for column in decoded.columns.columns() {
                column
                    .to_data()
                    .validate_full()
                    .expect("the column is valid");
            }
            let mut encoder = format.encoder(schema).expect("supported types");
            let _ = encoder.encode(
                &Batch::inserts(decoded.columns),
                &mut EncodedRecords::default(),
            );
        }
        Err(error) => assert!(error.record < records.len(), "{error:?}"),
    }
}
