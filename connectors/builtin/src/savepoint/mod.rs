//! `savepoint`: the state of an operator in a savepoint or checkpoint, as the rows of a table that ends.
//!
//! One database of the operator (what one subtask had written) is one split, its state the number of rows that were read of it: they
//! always come in the same order.

mod source;

use arrow::datatypes::Schema;
use weir_connectors_api::columns::check_metadata;
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::{
    ConnectorFactory, LocalPath, Location, OptionClass, OptionReader, Options, SourceContext,
    SourceDescription, SourceFactory,
};
use weir_dataflow::{Result, SourceReader};
use weir_proto::v1;

use crate::option_classes;

/// Of a table.
struct SavepointOptions {
    /// Folder of the snapshot.
    path: String,
    /// Operator by id, beginning of its id, or name.
    operator: String,
    /// One of the operator's tables; the first if not named.
    table: Option<String>,
}

fn read(options: OptionReader<'_>) -> Result<SavepointOptions> {
    let path = options.required("path")?.to_owned();
    let scheme = path.split_once("://").map_or("file", |(scheme, _)| scheme);
    if !["file", "s3", "s3a", "s3p"].contains(&scheme) {
        return Err(options.invalid("path", &path, "a path, file:///PATH or s3://BUCKET/PATH"));
    }
    let read = SavepointOptions {
        path,
        operator: options.required("operator")?.to_owned(),
        table: options.owned("table"),
    };
    options.finish()?;
    Ok(read)
}

pub(crate) struct Factory;

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        "savepoint"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::SAVEPOINT.to_vec()
    }

    fn location(&self, options: &Options) -> Location {
        Location::of_directory(options)
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn local_paths(&self, key: &str, value: &str) -> Vec<LocalPath> {
        Vec::from_iter((key == "path").then(|| LocalPath::Snapshot(value.to_owned())))
    }
}

impl SourceFactory for Factory {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        read(options)?;
        check_metadata("savepoint", schema, &[])?;
        Ok(SourceDescription::inserts(true))
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        let options = read(options)?;
        Ok(Box::new(source::open(options, context)?))
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Approximately
    }
}
