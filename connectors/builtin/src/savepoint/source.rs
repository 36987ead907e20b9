//! Reads the rows on a thread: databases are downloaded before they can be read.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use weir_common::config::S3Config;
use weir_common::private_files;
use weir_connectors_api::SourceContext;
use weir_connectors_support::part_source::{PartSource, Parts};
use weir_dataflow::schema::rows_of;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Error, Result};
use weir_state::reader::{OperatorContents, TableContents};
use weir_state::{SnapshotReader, Transfers};

use super::SavepointOptions;

/// Files that are downloaded at once.
const DOWNLOADS: usize = 8;

/// A reader of the databases that fall to one subtask.
pub(super) fn open(options: SavepointOptions, context: SourceContext) -> Result<PartSource> {
    let work = Work {
        options,
        schema: Arc::clone(&context.schema),
        s3: context.s3.clone(),
        transfers: Transfers::new(context.runtime.clone(), DOWNLOADS),
    };
    PartSource::open("savepoint", &context, move |parts| work.run(parts))
}

/// What the thread works with.
struct Work {
    options: SavepointOptions,
    schema: SchemaRef,
    s3: S3Config,
    transfers: Transfers,
}

impl Work {
    fn run(self, parts: &Parts<'_>) -> Result<()> {
        let folder = private_files::temporary()
            .prefix("weir-savepoint-")
            .tempdir();
        let folder =
            folder.map_err(|error| Error::io("failed to create a temporary directory", error))?;
        let (path, transfers) = (&self.options.path, self.transfers.clone());
        let reader = SnapshotReader::open(path, &self.s3, folder.path().to_owned(), transfers)?;
        let operator = reader.contents().operator(&self.options.operator)?;
        let table = operator.table(self.options.table.as_deref())?;
        let columns = self.columns(operator, table)?;
        let total = reader.parts(operator, table);
        for part in 0..total {
            let goes_on = parts.offer(part as u32, total, |out| {
                reader.read(operator, table, part, &mut |rows| {
                    Ok(out.send(self.wanted(&rows, &columns)?))
                })
            })?;
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    /// The declared columns.
    fn wanted(&self, rows: &RecordBatch, columns: &[usize]) -> Result<RecordBatch> {
        let wanted = columns.iter().map(|at| Arc::clone(rows.column(*at)));
        rows_of(&self.schema, wanted.collect(), rows.num_rows())
    }

    /// Where the declared columns are in the state's rows.
    fn columns(&self, operator: &OperatorContents, table: &TableContents) -> Result<Vec<usize>> {
        let sql_type = |field: &arrow::datatypes::Field| {
            LogicalType::from_field(field)
                .map_or_else(|| field.data_type().to_string(), |t| t.to_string())
        };
        let known = || {
            let columns = table.schema.fields().iter();
            let columns = columns.map(|field| format!("`{}` {}", field.name(), sql_type(field)));
            columns.collect::<Vec<_>>().join(", ")
        };
        let find = |field: &arrow::datatypes::FieldRef| {
            let place = format!("table '{}' of operator '{}'", table.name, operator.name);
            let Ok(at) = table.schema.index_of(field.name()) else {
                return Err(Error::Config(format!(
                    "connector 'savepoint': {place} has no column '{}'; available columns: {}",
                    field.name(),
                    known()
                )));
            };
            let found = table.schema.field(at);
            if found.data_type() != field.data_type() {
                return Err(Error::Config(format!(
                    "connector 'savepoint': column '{}' of {place} is {}: declare it with that \
                     type, and CAST it in the query",
                    field.name(),
                    sql_type(found)
                )));
            }
            if found.is_nullable() && !field.is_nullable() {
                return Err(Error::Config(format!(
                    "connector 'savepoint': column '{}' of {place} may be NULL: declare it without NOT NULL",
                    field.name()
                )));
            }
            Ok(at)
        };
        self.schema.fields().iter().map(find).collect()
    }
}
