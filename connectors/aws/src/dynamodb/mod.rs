//! Amazon DynamoDB: a table is written to, at least once; since a row replaces the item with its key, what the table holds at the end is exact.
//! It is not read as a whole, but looked up in.

mod attributes;
mod item;
mod lookup;
mod table;
mod throttling;

use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{Schema, SchemaRef};
use weir_connectors_api::columns::{check_metadata, partition_place};
use weir_connectors_api::{
    Accepts, CacheKind, CheckContext, Connection, ConnectionCheck, ConnectorFactory, Location,
    LookupContext, LookupFactory, LookupOptions, OptionClass, OptionReader, Partitioning,
    SecretOption, SinkContext, SinkDescription, SinkFactory,
};
use weir_connectors_batching::{AsyncSink, AsyncSinkOptions, Defaults, SameKey};
use weir_connectors_support::aws::{self, AwsOptions};
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Error, LookupTable, Result, SinkWriter};
use weir_proto::v1;

use crate::option_classes;
use attributes::ItemDecoder;
use item::Items;
use lookup::Lookup;
use table::{KeyColumn, Table};

const SYSTEM: &str = "dynamodb";

const DEFAULTS: Defaults = Defaults {
    batch_entries: 25,
    max_batch_entries: 25,
    batch_bytes: 16 << 20,
    // The service measures items in its own way, and says itself which one is too large.
    entry_bytes: usize::MAX,
    requests_in_flight: 50,
    linger: Duration::ZERO,
    request_timeout: Duration::from_secs(60),
};

/// Of writing and of looking up: one table may be used both ways.
struct Options {
    table: String,
    ignore_nulls: bool,
    aws: AwsOptions,
    requests: AsyncSinkOptions,
    lookup: LookupOptions,
}

impl Options {
    fn read(reader: OptionReader<'_>) -> Result<Self> {
        let read = Self {
            table: reader.required("table-name")?.to_owned(),
            ignore_nulls: reader.flag("sink.ignore-nulls")?,
            aws: AwsOptions::read(&reader)?,
            requests: crate::requests::read(&reader, &DEFAULTS)?,
            lookup: LookupOptions::read(&reader)?,
        };
        reader.finish()?;
        Ok(read)
    }

    fn connect(
        self,
        schema: &Schema,
        key: &[usize],
    ) -> impl Future<Output = Result<Table>> + use<> {
        let key = key.iter().map(|at| KeyColumn::new(schema.field(*at)));
        let timeout = self.requests.request_timeout;
        Table::connect(self.table, self.aws, key.collect(), timeout)
    }
}

/// The columns that make an item's key: PRIMARY KEY, or PARTITIONED BY, which is how Flink's connector is told them.
fn key_columns(schema: &Schema, primary_key: &[u32]) -> Result<Vec<usize>> {
    let is_partition = |column: &usize| partition_place(schema.field(*column)).is_some();
    let key: Vec<usize> = match primary_key {
        [] => (0..schema.fields().len()).filter(is_partition).collect(),
        key => key.iter().map(|column| *column as usize).collect(),
    };
    if key.len() > 2 {
        return Err(Error::Config(format!(
            "connector 'dynamodb': the key has {} columns; a DynamoDB key is a partition key and \
             an optional sort key",
            key.len()
        )));
    }
    Ok(key)
}

pub(crate) struct Factory;

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        "dynamodb"
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::with_shared(option_classes::DYNAMODB)
    }

    fn location(&self, options: &weir_connectors_api::Options) -> Location {
        Location::of_table("table", &["table-name"], options)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn lookup(&self) -> Option<&dyn LookupFactory> {
        Some(self)
    }

    fn refuse_source(&self) -> Option<Error> {
        Some(Error::config(
            "connector 'dynamodb' does not support table scans: use a lookup join (FOR SYSTEM_TIME AS \
             OF), or export the table to S3 and read it with the 'filesystem' connector",
        ))
    }

    fn partitioning(&self) -> Partitioning {
        Partitioning::InRecords
    }

    fn connection_check(&self) -> Option<ConnectionCheck> {
        Some(check_connection)
    }

    fn secrets(&self) -> Vec<SecretOption> {
        aws::SECRETS.to_vec()
    }
}

impl SinkFactory for Factory {
    fn describe(
        &self,
        reader: OptionReader<'_>,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SinkDescription> {
        let options = Options::read(reader)?;
        check_metadata(SYSTEM, schema, &[])?;
        let key = key_columns(schema, primary_key)?;
        Items::new(schema, &key, options.ignore_nulls)?;
        Ok(SinkDescription::new(Accepts::by_key(primary_key)))
    }

    fn open(
        &self,
        reader: OptionReader<'_>,
        spec: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        let mut options = Options::read(reader)?;
        options.requests.same_key = SameKey::Replaces;
        let schema = &context.schema;
        let key = key_columns(schema, &spec.primary_key)?;
        let items = Items::new(schema, &key, options.ignore_nulls)?;
        let requests = options.requests.clone();
        let connect = options.connect(schema, &key);
        let sink = AsyncSink::open(SYSTEM, &spec.table, &context, requests, items, connect)?;
        Ok(Box::new(sink))
    }
}

impl LookupFactory for Factory {
    fn describe(&self, reader: OptionReader<'_>, schema: &Schema, _: &[usize]) -> Result<()> {
        let options = Options::read(reader)?;
        if matches!(options.lookup.cache, CacheKind::Full { .. }) {
            return Err(Error::config(
                "connector 'dynamodb': 'lookup.cache' = 'FULL' is not supported yet; use 'PARTIAL'",
            ));
        }
        ItemDecoder::new(&SchemaRef::new(schema.clone()))?;
        Ok(())
    }

    fn open(
        &self,
        reader: OptionReader<'_>,
        spec: &v1::Source,
        context: &LookupContext,
    ) -> Result<(Arc<dyn LookupTable>, LookupOptions)> {
        let options = Options::read(reader)?;
        let table = decode_schema(&spec.table_schema)?;
        let known = |column: &u32| {
            let name = table.field(*column as usize).name();
            let mut by = context.keys.iter();
            by.any(|place| context.schema.field(*place).name() == name)
        };
        let has_whole_key = !spec.primary_key.is_empty() && spec.primary_key.iter().all(known);
        let lookup = Lookup {
            table: options.table,
            aws: options.aws,
            schema: Arc::clone(&context.schema),
            by: context.keys.clone(),
            has_whole_key,
            service: Arc::default(),
        };
        Ok((Arc::new(lookup), options.lookup))
    }
}

pub(crate) fn check_connection(
    reader: OptionReader<'_>,
    context: &CheckContext,
) -> Result<Connection> {
    let options = Options::read(reader)?;
    if !context.table.is_sink {
        return context.wait(lookup::check_table(&options.table, &options.aws));
    }
    let schema = decode_schema(&context.table.schema)?;
    let key = key_columns(&schema, &context.table.primary_key)?;
    context.wait(options.connect(&schema, &key))
}
