//! The unit in which a join processes a batch.

use weir_dataflow::Batch;
use weir_dataflow::key::EncodedKeys;

/// Rows of one input that are joined together.
pub struct Chunk {
    pub input: usize,
    pub batch: Batch,
    pub encoded: EncodedKeys,
    /// The slot of each row's join key; [`NONE`](crate::state::NONE) for a key that equals nothing.
    pub slots: Vec<u32>,
    /// Rows that are stored without meeting partners, with their slots. Until then, they have `NONE` in `slots`.
    pub unpaired: Vec<(usize, u32)>,
    /// The number of partners that each row has met so far.
    pub matches: Vec<u32>,
    /// The rows before this one have met all their partners.
    pub finished: usize,
    /// The time for TTLs.
    pub now_ms: i64,
}
