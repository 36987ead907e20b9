//! Reads the table once, in one or more ranges. Rows come in the order of the PRIMARY KEY, or else of all columns read, so that a restored reader finds the
//! place where it was.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use tokio::runtime::Handle;
use weir_connectors_api::{Established, SourceContext};
use weir_connectors_support::part_source::{PartSource, Parts, RowOrder};
use weir_dataflow::Result;
use weir_dataflow::schema::decode_schema;
use weir_proto::v1;

use super::changes::Cell;
use super::database::Database;
use super::options::{Dialect, JdbcOptions};
use super::rows::Rows;
use super::zone::Shifts;

/// Rows of a batch.
const BATCH: usize = 4096;

/// A reader of the ranges that fall to one subtask.
pub(super) fn open(
    options: JdbcOptions,
    spec: &v1::Source,
    context: SourceContext,
) -> Result<PartSource> {
    let table = decode_schema(&spec.table_schema)?;
    let keys = spec.primary_key.iter();
    let keys = keys.map(|at| table.field(*at as usize).name().clone());
    let work = Work {
        options,
        order: keys.collect(),
        schema: Arc::clone(&context.schema),
        runtime: context.runtime.clone(),
    };
    let established = Established::new(&context.info);
    PartSource::open("jdbc", &context, move |parts| {
        let read = work.run(parts);
        read.map_err(|error| established.classify("jdbc", error))
    })
}

/// What the thread works with.
struct Work {
    options: JdbcOptions,
    order: Vec<String>,
    schema: SchemaRef,
    runtime: Handle,
}

impl Work {
    fn run(self, parts: &Parts<'_>) -> Result<()> {
        let open = Database::open(&self.options, &self.schema, Vec::new());
        let (mut database, table) = self.runtime.block_on(open)?;
        let ranges = match &self.options.partitions {
            None => vec![None],
            Some(partitions) => {
                let ranges = partitions.ranges().into_iter();
                let column = partitions.column.as_str();
                ranges.map(|(from, to)| Some((column, from, to))).collect()
            }
        };
        let shifts = Shifts {
            results: table.shifts(),
            ..Shifts::default()
        };
        let total = ranges.len();
        // Earlier releases sorted PostgreSQL's keys as text.
        let order = match self.options.server.dialect {
            Dialect::PostgreSql if !self.order.is_empty() => RowOrder::Revised,
            _ => RowOrder::Original,
        };
        for (part, range) in ranges.into_iter().enumerate() {
            let goes_on = parts.offer_in(order, part as u32, total, |out| {
                let sql = table.read(&self.order, out.order(), range)?;
                let mut rows =
                    Rows::new(&self.schema, &self.options.table, self.options.tolerance)?;
                let mut each = |cells: &[Cell<'_>]| {
                    rows.append(cells)?;
                    match rows.len() {
                        BATCH => Ok(out.send(rows.take()?)),
                        _ => Ok(true),
                    }
                };
                let read = database.read(|_| sql.clone(), &[], &shifts, &mut each);
                self.runtime.block_on(read)?;
                out.send(rows.take()?);
                Ok(())
            })?;
            if !goes_on {
                break;
            }
        }
        Ok(())
    }
}
