//! How a job's rows become the data files of one version of a table.

use iceberg::spec::SchemaRef;
use iceberg::table::Table;
use iceberg::transaction::AddColumn;
use weir_dataflow::{Error, Result};

use crate::columns::Columns;
use crate::declaration::Declaration;
use crate::is_true;
use crate::partition::Partitioner;
use crate::settings::{Settings, UPSERT};

pub(crate) struct Layout {
    pub schema: SchemaRef,
    pub spec_id: i32,
    pub columns: Columns,
    /// The primary key, if rows are upserted.
    pub key: Option<Columns>,
    pub partitioner: Partitioner,
    pub settings: Settings,
    /// The directory of the data files, without a slash at the end.
    pub data_url: String,
}

impl Layout {
    /// Also returns the columns that the table lacks. Rows may be written only if there are none.
    pub(crate) fn new(declared: &Declaration, table: &Table) -> Result<(Self, Vec<AddColumn>)> {
        let name = table.identifier();
        let named = |error: Error| {
            Error::Config(format!("cannot write to Iceberg table '{name}': {error}"))
        };
        let metadata = table.metadata();
        let (schema, spec) = (metadata.current_schema(), metadata.default_partition_spec());
        let version = metadata.format_version();
        let compatible = declared.schema.check_format_compatibility(version);
        compatible.map_err(|error| named(Error::config(error.message())))?;
        let (columns, additions) = Columns::new(declared, metadata).map_err(named)?;
        let key = key(declared, &columns, table).map_err(named)?;
        let stored = metadata.properties().iter();
        let settings = Settings::read(stored.chain(&declared.options.properties)).map_err(named)?;
        let data_url = match &settings.data_path {
            Some(path) => path.trim_end_matches('/').to_owned(),
            None => format!("{}/data", metadata.location().trim_end_matches('/')),
        };
        let layout = Self {
            schema: SchemaRef::clone(schema),
            spec_id: spec.spec_id(),
            partitioner: Partitioner::new(spec, schema).map_err(named)?,
            columns,
            key,
            settings,
            data_url,
        };
        Ok((layout, additions))
    }

    /// For a new file in the same partition as another one.
    pub(crate) fn directory_beside<'a>(&'a self, url: &'a str) -> &'a str {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/=_-".contains(&byte);
        let directory = url.rsplit_once('/').map_or("", |(directory, _)| directory);
        match directory.strip_prefix(&self.data_url) {
            Some(levels) if levels.starts_with('/') && levels.bytes().all(is_plain) => directory,
            _ => &self.data_url,
        }
    }

    pub(crate) fn key_ids(&self) -> Vec<i32> {
        self.key.as_ref().map_or_default(Columns::ids)
    }
}

fn key(declared: &Declaration, columns: &Columns, table: &Table) -> Result<Option<Columns>> {
    let metadata = table.metadata();
    if declared.key.is_empty() {
        let own = declared.options.properties.get(UPSERT);
        if is_true(own.or(metadata.properties().get(UPSERT))) {
            return Err(Error::Config(format!(
                "it has the property '{UPSERT}'; to write upserts, declare its PRIMARY KEY and the option '{UPSERT}' = 'true'"
            )));
        }
        return Ok(None);
    }
    let (key, schema) = (columns.select(&declared.key), metadata.current_schema());
    let mut identifiers = Vec::from_iter(schema.identifier_field_ids());
    identifiers.sort_unstable();
    if !identifiers.is_empty() && identifiers != key.ids() {
        let names = identifiers
            .iter()
            .filter_map(|id| schema.name_by_field_id(*id));
        return Err(Error::Config(format!(
            "its identifier fields are ({}); declare them as the PRIMARY KEY, write to a new table, or name Iceberg's runtime jar in ADD JAR",
            Vec::from_iter(names).join(", ")
        )));
    }
    Ok(Some(key))
}
