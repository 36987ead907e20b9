//! Stores the rows that the barrier of an unaligned checkpoint has overtaken.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use weir_dataflow::schema::encode_schema;
use weir_dataflow::{Barrier, Batch, Result};
use weir_proto::v1;
use weir_proto::v1::in_flight::Content;

use crate::network::exchange::codec::Encoder;
use crate::network::gate::InFlight;
use crate::network::input::ChannelId;
use crate::runtime::state::backend::SnapshotTargets;

/// Up to this size, the rows are stored in the manifest.
const INLINE_BYTES: usize = 4 << 10;
/// The last part of the file's name, after the attempt and a UUID.
const FILE_NAME: &str = "in-flight";

/// The rows that a barrier has overtaken in one subtask's input.
pub struct Recorded {
    pub barrier: Barrier,
    /// The time between the barrier's first and last arrival.
    pub alignment_ms: u64,
    /// In the order of the channels.
    pub ids: Arc<[ChannelId]>,
    pub in_flight: InFlight,
}

impl Recorded {
    /// Encodes the rows, and uploads them while the checkpoint `is_wanted`. Returns `None` if there are none. Blocks.
    pub fn upload(
        &self,
        targets: &SnapshotTargets,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<Option<v1::InFlight>> {
        let data = self.encode()?;
        if data.channels.is_empty() {
            return Ok(None);
        }
        let bytes = Bytes::from(data.encode_to_vec());
        let (checkpoint, target) = (self.barrier.checkpoint, &self.barrier.target);
        let content = match targets.uploader(target)? {
            Some(uploader) if bytes.len() > INLINE_BYTES => {
                Content::File(uploader.put(checkpoint, target, FILE_NAME, bytes, is_wanted)?)
            }
            _ => Content::Inlined(bytes),
        };
        Ok(Some(v1::InFlight {
            content: Some(content),
            memory_bytes: self.batches().map(|b| b.memory_bytes() as u64).sum(),
            rows: self.batches().map(|b| b.num_rows() as u64).sum(),
        }))
    }

    fn batches(&self) -> impl Iterator<Item = &Batch> {
        let restored = self.in_flight.restored.iter().map(|(_, batch)| batch);
        restored.chain(self.in_flight.channels.iter().flatten())
    }

    /// Channels without rows are left out.
    pub fn encode(&self) -> Result<v1::InFlightData> {
        let mut encoder = Encoder::new(true)?;
        let mut channels = Vec::new();
        for (input, batch) in &self.in_flight.restored {
            // Each batch gets an entry of its own, to keep the order across inputs.
            let batches = std::slice::from_ref(batch);
            channels.push(encode_channel(&mut encoder, *input, None, batches)?);
        }
        for (id, batches) in self.ids.iter().zip(&self.in_flight.channels) {
            if !batches.is_empty() {
                channels.push(encode_channel(&mut encoder, id.input, Some(id), batches)?);
            }
        }
        Ok(v1::InFlightData { channels })
    }
}

fn encode_channel(
    encoder: &mut Encoder,
    input: usize,
    id: Option<&ChannelId>,
    batches: &[Batch],
) -> Result<v1::InFlightChannel> {
    let encoded: Result<_> = batches.iter().map(|b| encoder.encode_batch(b)).collect();
    let schema = batches.first().map(Batch::schema);
    Ok(v1::InFlightChannel {
        input: u32::try_from(input).unwrap_or(u32::MAX),
        edge: id.map_or(0, |id| id.edge),
        source: id.map(|id| id.source),
        schema: schema.map_or_else(Vec::new, |schema| encode_schema(&schema)),
        batches: encoded?,
    })
}
