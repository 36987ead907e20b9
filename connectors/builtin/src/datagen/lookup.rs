//! `faker` as a lookup table: every key has one row, whose other columns are generated for each request.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::RecordBatch;
use arrow::compute::cast;
use arrow::datatypes::Schema;
use weir_common::clock::Clock;
use weir_common::key_group::hash_key;
use weir_connectors_api::{LookupContext, LookupFactory, LookupOptions, OptionReader};
use weir_dataflow::Result;
use weir_dataflow::lookup::{LookupFuture, LookupRows, LookupTable};
use weir_proto::v1;

use super::columns::Generator;
use super::options::{DatagenOptions, row_bytes};

/// Limits of one request.
const MAX_KEYS: usize = 1024;
const MAX_BYTES: usize = 1 << 20;

struct FakerTable {
    generator: Generator,
    /// The places of the key columns in the generator's schema.
    keys: Vec<usize>,
    next_row: AtomicU64,
    clock: Clock,
}

impl LookupFactory for super::Factory {
    fn describe(&self, reader: OptionReader<'_>, schema: &Schema, _: &[usize]) -> Result<()> {
        LookupOptions::read(&reader)?;
        DatagenOptions::read(reader, schema).map(drop)
    }

    fn open(
        &self,
        reader: OptionReader<'_>,
        _: &v1::Source,
        context: &LookupContext,
    ) -> Result<(Arc<dyn LookupTable>, LookupOptions)> {
        let lookup = LookupOptions::read(&reader)?;
        let options = DatagenOptions::read(reader, &context.schema)?;
        let seed = format!("{} {}", context.info.job.as_str(), context.info.subtask);
        let table = FakerTable {
            generator: Generator {
                schema: context.schema.clone(),
                rules: options.columns,
                seed: hash_key(seed.as_bytes()),
            },
            keys: context.keys.clone(),
            next_row: AtomicU64::new(0),
            clock: context.clock.clone(),
        };
        Ok((Arc::new(table), lookup))
    }
}

impl FakerTable {
    fn rows(&self, keys: &RecordBatch) -> Result<LookupRows> {
        let count = keys.num_rows();
        let first = self.next_row.fetch_add(count as u64, Ordering::Relaxed);
        let generated = self.generator.batch(first, count, self.clock.now_ms())?;
        let mut columns = generated.columns().to_vec();
        for (place, key) in self.keys.iter().zip(keys.columns()) {
            if let Some(column) = columns.get_mut(*place) {
                *column = cast(key, column.data_type())?;
            }
        }
        Ok(LookupRows {
            keys: (0..count as u32).collect(),
            rows: RecordBatch::try_new(generated.schema(), columns)?,
        })
    }
}

impl LookupTable for FakerTable {
    fn lookup(&self, keys: RecordBatch) -> LookupFuture {
        Box::pin(std::future::ready(self.rows(&keys)))
    }

    fn max_keys(&self) -> usize {
        (MAX_BYTES / row_bytes(&self.generator.rules).max(1)).clamp(1, MAX_KEYS)
    }
}
