//! The factory of 'iceberg'.

use arrow::datatypes::Schema;
use weir_connectors_api::{
    Accepts, CheckContext, Connection, ConnectionCheck, ConnectorFactory, Established, Factories,
    LocalPath, Location, OptionClass, OptionReader, Options, Partitioning, SecretOption,
    SinkContext, SinkDescription, SinkFactory,
};
use weir_connectors_support::aws;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Error, Result, SinkWriter};
use weir_proto::v1;

use crate::declaration::Declaration;
use crate::layout::Layout;
use crate::option_classes::OPTION_CLASSES;
use crate::shared;
use crate::sink::IcebergWriter;
use crate::storage::Files;
use crate::target::Target;
use crate::{CONNECTOR, catalog, options, target};

/// The connectors of this crate.
pub const FACTORIES: Factories = &[&Iceberg];

struct Iceberg;

impl ConnectorFactory for Iceberg {
    fn name(&self) -> &'static str {
        CONNECTOR
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        [aws::OPTION_CLASSES, OPTION_CLASSES].concat()
    }

    fn location(&self, options: &Options) -> Location {
        let levels = ["base-namespace", "catalog-database", "catalog-table"];
        Location::of_table("Iceberg table", &levels, options)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn connection_check(&self) -> Option<ConnectionCheck> {
        Some(check_connection)
    }

    fn refuse_source(&self) -> Option<Error> {
        Some(Error::config(
            "connector 'iceberg' does not support reading; query the table with another engine, \
             such as Athena, Spark or PyIceberg",
        ))
    }

    fn partitioning(&self) -> Partitioning {
        Partitioning::InRecords
    }

    fn secrets(&self) -> Vec<SecretOption> {
        options::SECRETS.to_vec()
    }

    fn local_paths(&self, key: &str, value: &str) -> Vec<LocalPath> {
        options::local_paths(key, value)
    }

    fn check_spelling(&self, given: &Options) -> Result<()> {
        options::check_data_path(given)
    }
}

impl SinkFactory for Iceberg {
    fn describe(
        &self,
        reader: OptionReader<'_>,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SinkDescription> {
        let declared = Declaration::read(reader, schema, primary_key)?;
        Ok(SinkDescription {
            accepts: Accepts::by_key(&declared.key),
            transactional: true,
            gathered_by: declared.gathered_by(),
            moves_keys: false,
        })
    }

    fn open(
        &self,
        reader: OptionReader<'_>,
        spec: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        let declared = Declaration::read(reader, &context.schema, &spec.primary_key)?;
        let files = Files::new(&declared.options, &context.s3, &context.access.local_paths);
        let open = async {
            let catalog = catalog::connect(&declared.options, &files).await?;
            Target::open(catalog, files, &declared).await
        };
        let writer = shared::target(&context.info, || context.runtime.block_on(open))
            .and_then(|target| IcebergWriter::open(target, &declared, &spec.table, &context))
            .map_err(|error| Established::new(&context.info).classify(CONNECTOR, error))?;
        Ok(Box::new(writer))
    }
}

/// A missing table or nullable column passes, because the sink creates it.
fn check_connection(reader: OptionReader<'_>, context: &CheckContext) -> Result<Connection> {
    let schema = decode_schema(&context.table.schema)?;
    let declared = Declaration::read(reader, &schema, &context.table.primary_key)?;
    let files = Files::new(&declared.options, &context.s3, &context.access.local_paths);
    context.wait(async {
        let catalog = catalog::connect(&declared.options, &files).await?;
        match target::find(catalog.as_ref(), &declared.options.table).await? {
            Some(table) => target::check_access(&files, &table, &Layout::new(&declared, &table)?.0),
            None => declared.check_creation(),
        }
    })
}
