//! Columns to JSON, as Flink's Jackson writes it.

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Fields, SchemaRef};
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Batch, Error, Result};

use super::decode::check_type;
use super::options::{JsonOptions, NullKey};
use crate::cells::{Cells, Column, entries};
use crate::column::map_fields;
use crate::{EncodedRecords, Encoder, print};

/// Writes one object a row; row kinds are not written.
pub struct JsonEncoder {
    names: Names,
    options: JsonOptions,
}

/// The names of a row's fields with quotes and colon, and those of the rows inside.
#[derive(Default)]
pub struct Names {
    fields: Vec<(Vec<u8>, Names)>,
    /// For a TIME: the digits of its milliseconds that are beyond its precision.
    excess_digits: u32,
}

impl Names {
    pub(crate) fn of_schema(schema: &SchemaRef, options: &JsonOptions) -> Self {
        Self::of_fields(schema.fields(), options)
    }

    fn of_fields(fields: &Fields, options: &JsonOptions) -> Self {
        Self {
            fields: fields.iter().map(|field| name(field, options)).collect(),
            ..Self::default()
        }
    }

    fn of_field(field: &Field, options: &JsonOptions) -> Self {
        match field.data_type() {
            DataType::Struct(fields) => Self::of_fields(fields, options),
            DataType::List(element) => Self::of_field(element, options),
            DataType::Map(entries, _) => map_fields(entries).map_or_else(
                |_| Self::default(),
                |(_, value)| Self::of_field(value, options),
            ),
            _ => match LogicalType::from_field(field) {
                Some(LogicalType::Time(precision)) => Self {
                    excess_digits: 3_u32.saturating_sub(precision.into()),
                    ..Self::default()
                },
                _ => Self::default(),
            },
        }
    }
}

fn name(field: &Field, options: &JsonOptions) -> (Vec<u8>, Names) {
    let mut quoted = Vec::new();
    write_string(&mut quoted, field.name(), options);
    quoted.push(b':');
    (quoted, Names::of_field(field, options))
}

impl JsonEncoder {
    pub fn new(schema: SchemaRef, options: JsonOptions) -> Result<Self> {
        for field in schema.fields() {
            check_type(field)?;
        }
        Ok(Self {
            names: Names::of_schema(&schema, &options),
            options,
        })
    }

    /// Each row as a text.
    ///
    /// # Errors
    /// For a MAP with a NULL key.
    pub fn encode_rows(&mut self, data: &RecordBatch) -> Result<Vec<String>> {
        let mut records = EncodedRecords::default();
        self.encode(&Batch::inserts(data.clone()), &mut records)?;
        let texts = records
            .iter()
            .map(|record| String::from_utf8_lossy(record).into_owned());
        Ok(texts.collect())
    }

    /// The names, for [`write_row`].
    pub fn names(&self) -> &Names {
        &self.names
    }

    pub fn options(&self) -> &JsonOptions {
        &self.options
    }
}

impl Encoder for JsonEncoder {
    fn encode(&mut self, batch: &Batch, out: &mut EncodedRecords) -> Result<()> {
        let columns = columns_of(batch)?;
        for row in 0..batch.num_rows() {
            write_row(&mut out.bytes, &columns, &self.names, row, &self.options)?;
            out.ends.push(out.bytes.len());
        }
        Ok(())
    }
}

/// Typed views of a batch's columns.
pub fn columns_of(batch: &Batch) -> Result<Vec<Column<'_>>> {
    Column::all(batch.data().columns())
}

/// Appends a row as an object.
pub fn write_row(
    out: &mut Vec<u8>,
    columns: &[Column<'_>],
    names: &Names,
    row: usize,
    options: &JsonOptions,
) -> Result<()> {
    out.push(b'{');
    let mut first = true;
    for (column, (name, inner)) in columns.iter().zip(&names.fields) {
        if options.ignore_null_fields && column.is_null(row) {
            continue;
        }
        if !first {
            out.push(b',');
        }
        first = false;
        out.extend_from_slice(name);
        write_value(out, column, inner, row, options)?;
    }
    out.push(b'}');
    Ok(())
}

fn write_value(
    out: &mut Vec<u8>,
    column: &Column<'_>,
    names: &Names,
    row: usize,
    options: &JsonOptions,
) -> Result<()> {
    if column.is_null(row) {
        out.extend_from_slice(b"null");
        return Ok(());
    }
    match &column.cells {
        Cells::Null => out.extend_from_slice(b"null"),
        Cells::Exact(values) => values.write(out, row),
        Cells::Float32(values) => {
            let value = values.value(row);
            write_float(out, value.is_finite(), options, |out| {
                print::float(out, value)
            })?;
        }
        Cells::Float64(values) => {
            let value = values.value(row);
            write_float(out, value.is_finite(), options, |out| {
                print::double(out, value)
            })?;
        }
        Cells::Decimal(values, scale) if options.plain_decimals => {
            print::decimal_plain(out, values.value(row), *scale);
        }
        Cells::Decimal(values, scale) => print::decimal_stripped(out, values.value(row), *scale),
        Cells::Text(values) if column.is_variant => {
            out.extend_from_slice(values.value(row).as_bytes());
        }
        Cells::Text(values) => write_string(out, values.value(row), options),
        Cells::Binary(values) => {
            quoted_if(out, true, |out| print::base64(out, values.value(row)));
        }
        Cells::Uuid(values) => quoted_if(out, true, |out| print::uuid(out, values[row])),
        Cells::Date(values) => {
            quoted_if(out, true, |out| {
                print::date(out, i64::from(values.value(row)))
            });
        }
        Cells::Time(values) => {
            let ms = values.value(row).unsigned_abs();
            let ms = ms - ms % 10_u32.pow(names.excess_digits);
            quoted_if(out, true, |out| {
                print::time(out, ms / 1000, ms % 1000 * 1_000_000)
            });
        }
        Cells::Timestamp(values, unit, zoned) => {
            let separator = options.timestamps.separator();
            quoted_if(out, true, |out| {
                print::timestamp(out, values[row], *unit, separator, *zoned);
            });
        }
        Cells::List(list, element) => {
            out.push(b'[');
            for (index, entry) in entries(list.value_offsets(), row).enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                write_value(out, element, names, entry, options)?;
            }
            out.push(b']');
        }
        Cells::Map(map, keys, values) => {
            let entries = entries(map.value_offsets(), row);
            write_map(out, keys, values, names, entries, options)?;
        }
        Cells::Row(columns) => write_row(out, columns, names, row, options)?,
    }
    Ok(())
}

fn write_map(
    out: &mut Vec<u8>,
    keys: &Column<'_>,
    values: &Column<'_>,
    names: &Names,
    entries: std::ops::Range<usize>,
    options: &JsonOptions,
) -> Result<()> {
    let Cells::Text(texts) = &keys.cells else {
        return Err(Error::internal("a map's keys are not texts"));
    };
    out.push(b'{');
    let mut first = true;
    for entry in entries {
        let key = match (&options.null_key, keys.is_null(entry)) {
            (_, false) => texts.value(entry),
            (NullKey::Drop, true) => continue,
            (NullKey::Literal(literal), true) => literal,
            (NullKey::Fail, true) => {
                return Err(Error::Data(
                    "a MAP with a NULL key can't be written as JSON; set 'json.map-null-key.mode' to DROP or LITERAL"
                        .to_owned(),
                ));
            }
        };
        if !first {
            out.push(b',');
        }
        first = false;
        write_string(out, key, options);
        out.push(b':');
        write_value(out, values, names, entry, options)?;
    }
    out.push(b'}');
    Ok(())
}

fn write_float(
    out: &mut Vec<u8>,
    is_finite: bool,
    options: &JsonOptions,
    write: impl FnOnce(&mut Vec<u8>),
) -> Result<()> {
    if !is_finite && options.requires_finite_numbers {
        return Err(Error::Data(
            "a FLOAT or DOUBLE is NaN or infinite, which a JSON Schema's number cannot be; replace it with NULL, or use a format such as \
             'avro-confluent'"
                .to_owned(),
        ));
    }
    quoted_if(out, !is_finite, write);
    Ok(())
}

fn quoted_if(out: &mut Vec<u8>, quoted: bool, write: impl FnOnce(&mut Vec<u8>)) {
    if quoted {
        out.push(b'"');
    }
    write(out);
    if quoted {
        out.push(b'"');
    }
}

/// A text with quotes, escaped as Jackson does: quotes, backslashes and control characters only.
pub fn write_text(out: &mut Vec<u8>, text: &str) {
    write_quoted::<false>(out, text);
}

fn write_string(out: &mut Vec<u8>, text: &str, options: &JsonOptions) {
    match options.escape_surrogates {
        true => write_quoted::<true>(out, text),
        false => write_text(out, text),
    }
}

/// `SURROGATES`: whether to escape the characters outside the Basic Multilingual Plane too.
fn write_quoted<const SURROGATES: bool>(out: &mut Vec<u8>, text: &str) {
    out.push(b'"');
    let mut rest = text;
    while let Some(at) = first_escaped::<SURROGATES>(rest.as_bytes()) {
        out.extend_from_slice(&rest.as_bytes()[..at]);
        let mut characters = rest[at..].chars();
        if let Some(character) = characters.next() {
            for unit in character.encode_utf16(&mut [0; 2]) {
                write_escaped(out, *unit);
            }
        }
        rest = characters.as_str();
    }
    out.extend_from_slice(rest.as_bytes());
    out.push(b'"');
}

fn write_escaped(out: &mut Vec<u8>, unit: u16) {
    const HEX: &[u8; 16] = b"0123456789ABCDEF";
    let short = match u8::try_from(unit) {
        Ok(byte @ (b'"' | b'\\')) => byte,
        Ok(b'\n') => b'n',
        Ok(b'\r') => b'r',
        Ok(b'\t') => b't',
        Ok(8) => b'b',
        Ok(12) => b'f',
        _ => {
            out.extend_from_slice(b"\\u");
            out.extend([12, 8, 4, 0].map(|shift| HEX[usize::from((unit >> shift) & 15)]));
            return;
        }
    };
    out.extend_from_slice(&[b'\\', short]);
}

/// The first byte that can't stand in a text as it is. Most texts have none: whole blocks are looked at in one go.
fn first_escaped<const SURROGATES: bool>(bytes: &[u8]) -> Option<usize> {
    let is_escaped = |byte: &u8| {
        (*byte < b' ') | (*byte == b'"') | (*byte == b'\\') | (SURROGATES & (*byte >= 0xf0))
    };
    let is_clean = |block: &[u8; 16]| !block.iter().fold(false, |any, byte| any | is_escaped(byte));
    let passed = bytes
        .as_chunks()
        .0
        .iter()
        .take_while(|block| is_clean(block))
        .count()
        * 16;
    if bytes.len() - passed < 16 && bytes.last_chunk().is_some_and(is_clean) {
        return None;
    }
    let found = bytes[passed..].iter().position(is_escaped);
    found.map(|at| passed + at)
}
