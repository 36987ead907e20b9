//! Looks up in a table that is read as a whole, and again after a while if that is wished: 'lookup.cache' = 'FULL', and what files are for.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::array::RecordBatch;
use arrow::compute::interleave;
use arrow::datatypes::{Fields, SchemaRef};
use crossbeam_utils::sync::Parker;
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::precision;
use weir_dataflow::row_problems::DeadLetter;
use weir_dataflow::{
    Error, LookupFuture, LookupRows, LookupTable, Result, SlotWaker, SourceEvent, SourceReader,
};

use weir_connectors_api::{Deletions, LookupContext, OptionReader, SourceContext};
use weir_dataflow::schema::rows_of;
use weir_proto::v1;

/// How long the thread that reads sleeps if nobody wakes it.
const NAP: Duration = Duration::from_millis(100);

/// Opens a reader of the whole table.
type Open = dyn Fn(SourceContext) -> Result<Box<dyn SourceReader>> + Send + Sync;

/// As connectors have it.
type OpenSource = fn(OptionReader<'_>, &v1::Source, SourceContext) -> Result<Box<dyn SourceReader>>;

/// See the module.
pub struct WholeTable {
    reading: Arc<Reading>,
    runtime: Handle,
}

struct Reading {
    open: Box<Open>,
    context: LookupContext,
    reload: Option<Duration>,
    /// The operator cuts the times of the rows that it gets, but keys must be cut to be found.
    cut_fields: Fields,
    /// What was read last, and when that ended.
    newest: Mutex<Option<(Instant, Arc<Rows>)>>,
}

/// A table in memory.
struct Rows {
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    /// By encoded key: batch and row.
    places: HashMap<Box<[u8]>, Vec<(usize, usize)>>,
    /// Of what is asked.
    keys: KeyEncoder,
    /// The records that could not be decoded.
    letters: Vec<DeadLetter>,
}

impl WholeTable {
    /// `open` gives a reader that ends by itself and has insertions only.
    pub fn new(
        context: &LookupContext,
        reload: Option<Duration>,
        cut_fields: Fields,
        open: impl Fn(SourceContext) -> Result<Box<dyn SourceReader>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            runtime: context.runtime.clone(),
            reading: Arc::new(Reading {
                open: Box::new(open),
                context: context.clone(),
                reload,
                cut_fields,
                newest: Mutex::new(None),
            }),
        }
    }

    /// Of a connector that reads the table by `open_source`.
    pub fn of_source(
        spec: &v1::Source,
        context: &LookupContext,
        reload: Option<Duration>,
        open_source: OpenSource,
    ) -> Self {
        let spec = spec.clone();
        let cut_fields = precision::fields_to_cut(&spec, &context.schema);
        Self::new(context, reload, cut_fields, move |context| {
            let options = OptionReader::new(&spec.connector, &spec.options);
            open_source(options, &spec, context)
        })
    }
}

impl LookupTable for WholeTable {
    fn lookup(&self, keys: RecordBatch) -> LookupFuture {
        let (reading, runtime) = (Arc::clone(&self.reading), self.runtime.clone());
        Box::pin(async move { reading.rows(&runtime).await?.find(&keys) })
    }

    /// The subtask that reports the dead letters may get no row.
    fn prepare(&self) -> Option<LookupFuture> {
        let LookupContext {
            info, schema, keys, ..
        } = &self.reading.context;
        if info.subtask != 0 || !info.row_problems.diverts_errors() {
            return None;
        }
        Some(self.lookup(RecordBatch::new_empty(Arc::new(schema.project(keys).ok()?))))
    }

    fn max_keys(&self) -> usize {
        usize::MAX
    }
}

impl Reading {
    /// The table; whoever comes while it is read waits.
    async fn rows(self: &Arc<Self>, runtime: &Handle) -> Result<Arc<Rows>> {
        let mut newest = self.newest.lock().await;
        if let Some((read, rows)) = &*newest
            && self.reload.is_none_or(|reload| read.elapsed() < reload)
        {
            return Ok(Arc::clone(rows));
        }
        let reading = Arc::clone(self);
        let rows = runtime.spawn_blocking(move || reading.read()).await;
        let rows = rows.map_err(|error| {
            Error::Internal(format!("failed to load the lookup table: {error}"))
        })?;
        let info = &self.context.info;
        let rows = Arc::new(rows.map_err(|error| match error {
            // No key is to blame for it.
            Error::Data(message) if info.row_problems.diverts_errors() => Error::Config(message),
            other => other,
        })?);
        // Every subtask finds the same letters at every load.
        if info.subtask == 0 {
            let known: HashSet<_> = newest.iter().flat_map(|(_, rows)| &rows.letters).collect();
            let new = rows.letters.iter().filter(|letter| !known.contains(letter));
            info.row_problems.deliver(new.cloned());
        }
        *newest = Some((Instant::now(), Arc::clone(&rows)));
        Ok(rows)
    }

    /// Blocks until the whole table is read.
    fn read(&self) -> Result<Rows> {
        let parker = Parker::new();
        let context = self.context.clone();
        let (info, schema) = (context.info, context.schema);
        let mut problems = info.row_problems.clone().for_attempt();
        if info.row_problems.diverts_errors() {
            problems = problems.with_dead_letters(v1::DeadLetters::DroppedAndFailed);
        }
        // One reader has all splits.
        let info = weir_dataflow::OperatorInfo {
            subtask: 0,
            parallelism: 1,
            row_problems: problems.clone(),
            ..info
        };
        let mut reader = (self.open)(SourceContext {
            replay: None,
            info,
            schema: Arc::clone(&schema),
            restored: Vec::new(),
            sinks: Vec::new(),
            deletions: Deletions::Counted,
            wait: std::time::Duration::ZERO,
            // The whole table is kept in memory anyway.
            buffer_bytes: usize::MAX,
            waker: SlotWaker::new(parker.unparker().clone()),
            clock: context.clock,
            s3: context.s3,
            access: context.access,
            job_options: context.job_options,
            runtime: context.runtime,
        })?;
        let batches = read_all(reader.as_mut(), &parker, &self.cut_fields);
        reader.close();
        let letters = problems.take_dead_letters();
        Rows::new(schema, &context.keys, batches?, letters)
    }
}

fn read_all(
    reader: &mut dyn SourceReader,
    parker: &Parker,
    cut_fields: &Fields,
) -> Result<Vec<RecordBatch>> {
    let mut batches = Vec::new();
    loop {
        match reader.poll()? {
            SourceEvent::Batch { batch, .. } => {
                if batch.kinds().is_some() {
                    return Err(Error::config(
                        "a lookup join with an updating table is not supported yet",
                    ));
                }
                batches.push(precision::cut_rows(batch.data(), cut_fields)?);
            }
            SourceEvent::Pending => parker.park_timeout(NAP),
            SourceEvent::SplitStarted(_)
            | SourceEvent::SplitQuiet { .. }
            | SourceEvent::SplitFinished(_) => {}
            SourceEvent::EndOfData => return Ok(batches),
        }
    }
}

impl Rows {
    fn new(
        schema: SchemaRef,
        keys: &[usize],
        batches: Vec<RecordBatch>,
        letters: Vec<DeadLetter>,
    ) -> Result<Self> {
        let encoder = KeyEncoder::new(&schema, keys)?;
        let mut places: HashMap<Box<[u8]>, Vec<(usize, usize)>> = HashMap::new();
        for (number, batch) in batches.iter().enumerate() {
            for (row, key) in encoder.encode_batch(batch)?.iter().enumerate() {
                match places.get_mut(key) {
                    Some(known) => known.push((number, row)),
                    None => drop(places.insert(key.into(), vec![(number, row)])),
                }
            }
        }
        Ok(Self {
            keys: KeyEncoder::whole(&schema.project(keys)?)?,
            schema,
            batches,
            places,
            letters,
        })
    }

    fn find(&self, keys: &RecordBatch) -> Result<LookupRows> {
        let (mut found, mut places) = (Vec::new(), Vec::new());
        for (number, key) in self.keys.encode_batch(keys)?.iter().enumerate() {
            let rows = self.places.get(key).map_or(&[][..], Vec::as_slice);
            places.extend(rows);
            found.resize(places.len(), number as u32);
        }
        if places.is_empty() {
            let rows = RecordBatch::new_empty(Arc::clone(&self.schema));
            return Ok(LookupRows { keys: found, rows });
        }
        let column = |at: usize| {
            let parts = Vec::from_iter(self.batches.iter().map(|rows| rows.column(at).as_ref()));
            Ok(interleave(&parts, &places)?)
        };
        let columns = (0..self.schema.fields().len()).map(column);
        let rows = rows_of(&self.schema, columns.collect::<Result<_>>()?, places.len())?;
        Ok(LookupRows { keys: found, rows })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicI64, Ordering};

    use arrow::array::{ArrayRef, Int64Array};
    use arrow::datatypes::{DataType, Field, Schema};
    use weir_common::clock::Clock;
    use weir_common::config::S3Config;
    use weir_connectors_api::testing::{info, runtime};
    use weir_dataflow::Batch;

    use super::*;

    /// Two batches, in between nothing for a while.
    struct Reader(Vec<SourceEvent>);

    impl SourceReader for Reader {
        fn poll(&mut self) -> Result<SourceEvent> {
            Ok(self.0.pop().unwrap_or(SourceEvent::EndOfData))
        }

        fn snapshot(&mut self, _: u64) -> Result<Vec<bytes::Bytes>> {
            Ok(Vec::new())
        }
    }

    fn rows(keys: Vec<i64>, value: i64) -> RecordBatch {
        let fields = ["v", "k"].map(|name| Field::new(name, DataType::Int64, false));
        let values = Int64Array::from(vec![value; keys.len()]);
        let columns: Vec<ArrayRef> = vec![Arc::new(values), Arc::new(Int64Array::from(keys))];
        RecordBatch::try_new(Arc::new(Schema::new(fields.to_vec())), columns).unwrap()
    }

    /// Every reading finds its own number in the rows.
    fn table(reload: Option<Duration>) -> WholeTable {
        let context = LookupContext {
            info: info(3, 4),
            schema: rows(vec![], 0).schema(),
            keys: vec![1],
            clock: Clock::System,
            s3: S3Config::default(),
            access: weir_connectors_api::JobAccess::default(),
            job_options: Arc::default(),
            runtime: runtime(),
        };
        let readings = AtomicI64::new(0);
        WholeTable::new(&context, reload, Fields::empty(), move |context| {
            assert_eq!((context.info.subtask, context.info.parallelism), (0, 1));
            let reading = readings.fetch_add(1, Ordering::SeqCst);
            let batch = |keys| SourceEvent::Batch {
                split: 0,
                batch: Batch::inserts(rows(keys, reading)),
            };
            let events = vec![batch(vec![3, 1]), SourceEvent::Pending, batch(vec![1, 2])];
            Ok(Box::new(Reader(events)))
        })
    }

    /// Number of the key and value, for each found row.
    fn ask(table: &WholeTable, keys: Vec<i64>) -> Vec<(u32, i64)> {
        use arrow::array::AsArray;
        use arrow::datatypes::Int64Type;
        let keys = rows(keys, 0).project(&[1]).unwrap();
        let found = runtime().block_on(table.lookup(keys)).unwrap();
        let values = found.rows.column(0).as_primitive::<Int64Type>().clone();
        found
            .keys
            .into_iter()
            .zip(values.values().to_vec())
            .collect()
    }

    #[test]
    fn a_table_is_read_once() {
        let table = table(None);
        assert_eq!(ask(&table, vec![1, 7, 3]), [(0, 0), (0, 0), (2, 0)]);
        assert_eq!(ask(&table, vec![2]), [(0, 0)]);
        assert_eq!(ask(&table, vec![7]), []);
    }

    #[test]
    fn it_is_read_again_when_that_is_wished() {
        let table = table(Some(Duration::ZERO));
        assert_eq!(ask(&table, vec![2]), [(0, 0)]);
        assert_eq!(ask(&table, vec![2]), [(0, 1)]);
    }
}
