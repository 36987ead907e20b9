//! The factory of 'jdbc'.

use std::sync::Arc;

use arrow::datatypes::Schema;
use weir_connectors_api::columns::check_metadata;
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::{
    Accepts, CacheKind, ConnectionCheck, ConnectorFactory, Factories, LocalPath, Location,
    LookupContext, LookupFactory, LookupOptions, OptionClass, OptionReader, Options, SecretOption,
    SinkContext, SinkDescription, SinkFactory, SourceContext, SourceDescription, SourceFactory,
};
use weir_connectors_support::whole_table::WholeTable;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Error, LookupTable, Result, SinkWriter, SourceReader};
use weir_proto::v1;

use crate::neighbors::Neighbor;
use crate::option_classes::OPTION_CLASSES;
use crate::options::JdbcOptions;
use crate::{lookup, sink, table, types};

/// The connectors of this crate.
pub const FACTORIES: Factories = &[&Jdbc];

struct Jdbc;

impl ConnectorFactory for Jdbc {
    fn name(&self) -> &'static str {
        "jdbc"
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        OPTION_CLASSES.to_vec()
    }

    fn location(&self, options: &Options) -> Location {
        let database = options.get("url").and_then(|url| database_name(url.trim()));
        let database = database.unwrap_or_default();
        let table = options
            .get("table-name")
            .map(|table| format!("table '{}' of database '{database}'", table.trim()));
        Location::new(table, options)
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn lookup(&self) -> Option<&dyn LookupFactory> {
        Some(self)
    }

    fn connection_check(&self) -> Option<ConnectionCheck> {
        Some(crate::check_connection)
    }

    fn secrets(&self) -> Vec<SecretOption> {
        crate::SECRETS.to_vec()
    }

    fn local_paths(&self, key: &str, value: &str) -> Vec<LocalPath> {
        if key != "url" {
            return Vec::new();
        }
        let files = crate::tls::ca_files(value).into_iter();
        files.map(LocalPath::File).collect()
    }
}

impl SourceFactory for Jdbc {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        JdbcOptions::read(options)?;
        check_metadata("jdbc", schema, &[])?;
        Ok(SourceDescription::inserts(true))
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        crate::open_source(options, spec, context)
    }

    /// The scan ends by itself, and returns the current rows.
    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Approximately
    }
}

impl SinkFactory for Jdbc {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SinkDescription> {
        if table::is_subquery(&JdbcOptions::read(options)?.table) {
            return Err(Error::config(
                "connector 'jdbc': cannot write to a subquery; set 'table-name' to a table",
            ));
        }
        check_metadata("jdbc", schema, &[])?;
        check_written_types(schema)?;
        Ok(SinkDescription::new(Accepts::by_key(primary_key)))
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        let options = JdbcOptions {
            neighbors: Neighbor::all(&context.sinks, &context.info.uid)?,
            ..JdbcOptions::read(options)?.in_job(&context.job_options)
        };
        let keys = spec.primary_key.iter().map(|key| *key as usize).collect();
        Ok(Box::new(sink::JdbcSink::open(options, keys, context)?))
    }
}

impl LookupFactory for Jdbc {
    fn describe(&self, options: OptionReader<'_>, schema: &Schema, _: &[usize]) -> Result<()> {
        SourceFactory::describe(self, options, schema, &[]).map(drop)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        context: &LookupContext,
    ) -> Result<(Arc<dyn LookupTable>, LookupOptions)> {
        let options = JdbcOptions::read(options)?.in_job(&context.job_options);
        let lookup = options.lookup.clone();
        let table: Arc<dyn LookupTable> = match lookup.cache {
            CacheKind::Full { reload } => {
                let table = WholeTable::of_source(spec, context, reload, crate::open_source);
                Arc::new(table)
            }
            CacheKind::None | CacheKind::Partial(_) => {
                let (schema, by) = (Arc::clone(&context.schema), context.keys.clone());
                Arc::new(lookup::Lookup::new(
                    options,
                    schema,
                    by,
                    context.runtime.clone(),
                ))
            }
        };
        Ok((table, lookup))
    }
}

/// Refuses the types that no column takes. A source has no such check, because its query may not select the column.
fn check_written_types(schema: &Schema) -> Result<()> {
    for field in schema.fields() {
        let declared = LogicalType::from_field(field).unwrap_or(LogicalType::Null);
        if !types::is_supported(&declared) {
            return Err(Error::Config(format!(
                "connector 'jdbc': column '{}' has the type {declared}, which cannot be written; \
                 declare it as STRING, and convert it with CAST or JSON_STRING",
                field.name()
            )));
        }
    }
    Ok(())
}

/// `shop` of `jdbc:postgresql://user:password@host:5432/shop?password=secret`.
fn database_name(url: &str) -> Option<&str> {
    let (_, rest) = url.split_once("://")?;
    let location = rest.split('?').next()?;
    let (_, name) = location.rsplit('@').next()?.split_once('/')?;
    Some(name)
}
