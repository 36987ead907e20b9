//! Keeps a source's first positions in every snapshot, so that a backfill can replay exactly what the source has read.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use prost::Message as _;
use weir_dataflow::state::{FIRST_SPLITS_LIST, SPLITS_LIST};
use weir_dataflow::{OpenContext, OperatorStates, SnapshotPart, SourceReader};
use weir_proto::v1;
use weir_proto::v1::operator_state::Redistribution;

type Resolve = Box<dyn FnOnce() -> Option<Bytes> + Send>;

pub(super) enum FirstPositions {
    /// This subtask's share of the restored items.
    Restored(Vec<Bytes>),
    /// The source has started without state. Resolving may block.
    Own(Arc<LazyLock<Option<Bytes>, Resolve>>),
}

impl FirstPositions {
    /// Must be called before the reader is polled.
    pub fn new(context: &OpenContext, reader: &mut dyn SourceReader) -> Self {
        if !context.restored.get(SPLITS_LIST).is_empty() {
            return Self::Restored(context.restored.get(FIRST_SPLITS_LIST).to_vec());
        }
        let (subtask, parallelism) = (context.info.subtask, context.info.parallelism);
        let start = reader.start_positions();
        Self::Own(Arc::new(LazyLock::new(Box::new(move || {
            // After an error the positions count as not recorded.
            let items = start.map_or(Ok(Vec::new()), |resolve| resolve()).ok()?;
            let first = v1::FirstPositions {
                subtask,
                parallelism,
                positions: Some(v1::SourcePositions { items }),
            };
            Some(first.encode_to_vec().into())
        }))))
    }

    pub fn add_to(&self, part: &mut SnapshotPart) {
        match self {
            Self::Restored(items) => put(&mut part.states, items.clone()),
            Self::Own(item) => {
                let (item, other) = (Arc::clone(item), part.deferred.take());
                part.deferred = Some(Box::new(move || {
                    let mut states = other.map(|work| work()).transpose()?.unwrap_or_default();
                    put(&mut states, item.iter().cloned().collect());
                    Ok(states)
                }));
            }
        }
    }
}

fn put(states: &mut OperatorStates, items: Vec<Bytes>) {
    if !items.is_empty() {
        states.put(FIRST_SPLITS_LIST, Redistribution::Split, items);
    }
}
