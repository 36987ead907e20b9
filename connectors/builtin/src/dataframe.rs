//! `dataframe`: the rows that a client has registered as a table, as an Arrow IPC stream. 'path' names a file of the embedded cluster;
//! 'data' holds the stream in Base64, so that it travels to a service in the job graph.

use std::fmt::Display;
use std::fs::File;
use std::io::{BufReader, Cursor, Read};
use std::path::PathBuf;

use arrow::array::RecordBatch;
use arrow::datatypes::{Field, Fields, Schema, SchemaRef};
use arrow::ipc::reader::StreamReader;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use weir_connectors_api::columns::check_metadata;
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::{
    ConnectorFactory, OptionClass, OptionReader, SourceContext, SourceDescription, SourceFactory,
};
use weir_connectors_formats::conform::{self, Purpose};
use weir_connectors_support::part_source::PartSource;
use weir_dataflow::schema::rows_of;
use weir_dataflow::{Error, Result, SourceReader, variant};
use weir_proto::v1;

use crate::option_classes;

enum Location {
    File(PathBuf),
    Inline(String),
}

impl Location {
    fn read(options: OptionReader<'_>) -> Result<Self> {
        let location = match options.text("path") {
            // Any other form could mean different files here and in the check of allowed paths.
            Some(path) if path.starts_with('/') => Self::File(path.into()),
            Some(path) => return Err(options.invalid("path", path, "an absolute path")),
            None => Self::Inline(options.required("data")?.to_owned()),
        };
        options.finish()?;
        Ok(location)
    }

    fn open(&self) -> Result<Box<dyn Read>> {
        Ok(match self {
            Self::File(path) => Box::new(BufReader::new(File::open(path).map_err(unreadable)?)),
            Self::Inline(text) => Box::new(Cursor::new(STANDARD.decode(text).map_err(unreadable)?)),
        })
    }
}

fn unreadable(error: impl Display) -> Error {
    Error::Config(format!("cannot read the registered table: {error}"))
}

pub(crate) struct Factory;

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        "dataframe"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::DATAFRAME.to_vec()
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn is_listed(&self) -> bool {
        false
    }
}

impl SourceFactory for Factory {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        Location::read(options)?;
        check_metadata("dataframe", schema, &[])?;
        Ok(SourceDescription::inserts(true))
    }

    /// The whole table is one split, which keeps the order of its rows.
    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        let (location, schema) = (Location::read(options)?, context.schema.clone());
        let source = PartSource::open("dataframe", &context, move |parts| {
            let offered = parts.offer(0, 1, |rows| {
                for batch in StreamReader::try_new(location.open()?, None).map_err(unreadable)? {
                    let batch = convert(&batch.map_err(unreadable)?, &schema);
                    if !rows.send(batch?) {
                        break;
                    }
                }
                Ok(())
            });
            offered.map(drop)
        })?;
        Ok(Box::new(source))
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Approximately
    }
}

/// A VARIANT arrives as JSON text.
fn convert(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    let fields = schema.fields().iter();
    let text_fields = fields
        .clone()
        .map(|field| Field::clone(field).with_data_type(variant::text_type(field.data_type())));
    let text_schema = Schema::new(text_fields.collect::<Fields>()).into();
    let batch = conform::batch(batch, &text_schema, Purpose::ReadParquet).map_err(unreadable)?;
    let columns = batch.columns().iter().zip(fields);
    let columns = columns.map(|(column, field)| variant::from_text(column, field.data_type()));
    rows_of(schema, columns.collect::<Result<_>>()?, batch.num_rows())
}
