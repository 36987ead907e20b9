//! Tables whose rows are looked up by key. A connector implements [`LookupTable`]; what every such table needs besides stands here: `requests` asks
//! again and gives up, `cache` remembers answers.

mod cache;
mod options;
mod requests;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use tokio::runtime::Handle;
use weir_common::clock::Clock;
use weir_common::config::S3Config;
use weir_dataflow::{LookupTable, OpenContext, OperatorInfo, Result};
use weir_proto::v1;

use crate::job_access::JobAccess;
pub use options::{CacheKind, LookupOptions, PartialCache};

/// For [`crate::ConnectorRegistry::open_lookup`].
#[derive(Clone)]
pub struct LookupContext {
    /// Which subtask asks.
    pub info: OperatorInfo,
    /// The columns of the rows that are wanted: the decoded `read_schema`.
    pub schema: SchemaRef,
    /// Places in `schema` of the columns that are asked by, in the order of the columns that [`LookupTable::lookup`] is given.
    pub keys: Vec<usize>,
    /// Wall clock.
    pub clock: Clock,
    /// Access to object stores.
    pub s3: S3Config,
    /// The secrets and local paths of this process.
    pub access: JobAccess,
    /// Flink configuration keys of the job (SET).
    pub job_options: Arc<BTreeMap<String, String>>,
    /// Where the table's futures run. Never the slot's thread.
    pub runtime: Handle,
}

impl LookupContext {
    /// From what an operator is opened with.
    pub fn new(
        open: &OpenContext,
        schema: SchemaRef,
        keys: Vec<usize>,
        access: JobAccess,
        runtime: Handle,
    ) -> Self {
        Self {
            info: open.info.clone(),
            schema,
            keys,
            clock: open.clock.clone(),
            s3: open.s3.clone(),
            access,
            job_options: Arc::clone(&open.job_options),
            runtime,
        }
    }
}

/// A connector's table with what its options ask for around it.
pub(crate) fn with_options(
    table: Arc<dyn LookupTable>,
    options: &LookupOptions,
    spec: &v1::LookupJoin,
    context: &LookupContext,
) -> Result<Arc<dyn LookupTable>> {
    let asked: Arc<dyn LookupTable> =
        Arc::new(requests::Requests::new(table, options, spec, context));
    match &options.cache {
        CacheKind::Partial(limits) => Ok(Arc::new(cache::Cached::new(asked, limits, context)?)),
        CacheKind::None | CacheKind::Full { .. } => Ok(asked),
    }
}
