//! `datagen`: rows made up by rules, with the options of Flink's connector. Row n depends only on the job and n, so a restart repeats it.
//! `faker`: the same with an expression for each column.

mod columns;
mod faker;
pub(crate) mod lookup;
mod nested;
mod options;
mod source;

use arrow::datatypes::{FieldRef, Schema};
use weir_connectors_api::{OptionReader, SourceContext, SourceDescription};
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Result, SourceReader};
use weir_proto::v1;

pub(crate) fn describe(reader: OptionReader<'_>, schema: &Schema) -> Result<SourceDescription> {
    let options = options::DatagenOptions::read(reader, schema)?;
    Ok(SourceDescription {
        bounded: options.rows.is_some(),
        emits_updates: false,
        emits_upserts: false,
        metadata: Vec::new(),
    })
}

/// Whether another job would read the same rows. Random values depend on the job, and times on the clock.
pub(crate) fn is_repeatable(spec: &v1::Source) -> bool {
    let is_sequence = |field: &FieldRef| {
        let option = |name: &str| spec.options.get(&format!("fields.{}.{name}", field.name()));
        option("kind").is_some_and(|kind| kind.eq_ignore_ascii_case("sequence"))
            && option("null-rate").is_none_or(|rate| rate.parse::<f64>() == Ok(0.0))
            && option("expression").is_none()
    };
    decode_schema(&spec.read_schema).is_ok_and(|read| read.fields().iter().all(is_sequence))
}

pub(crate) fn open(
    reader: OptionReader<'_>,
    spec: &v1::Source,
    context: SourceContext,
) -> Result<Box<dyn SourceReader>> {
    let table = if spec.table_schema.is_empty() {
        context.schema.clone()
    } else {
        decode_schema(&spec.table_schema)?
    };
    let mut options = options::DatagenOptions::read(reader, &table)?;
    let rules = context.schema.fields().iter().map(|field| {
        let index = table.index_of(field.name())?;
        Ok(options.columns[index].clone())
    });
    options.columns = rules.collect::<Result<_>>()?;
    Ok(Box::new(source::DatagenSource::open(options, context)?))
}
