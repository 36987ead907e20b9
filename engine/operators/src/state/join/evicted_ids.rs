//! Remembers the primary keys of evicted rows. A row with a new primary key then replaces nothing, and needs no scan of its join key.

use weir_common::key_group::hash_key;
use weir_dataflow::Result;
use weir_dataflow::key::KeyEncoder;

use crate::state::KeyFilter;

pub struct EvictedIds {
    /// Marks the primary key's columns outside the join key.
    columns: Vec<bool>,
    pub(super) filter: KeyFilter,
    bytes: Vec<u8>,
}

impl EvictedIds {
    pub fn new(columns: Vec<bool>) -> Self {
        Self {
            columns,
            filter: KeyFilter::default(),
            bytes: Vec::new(),
        }
    }

    /// Identifies an encoded row in the filter.
    pub(super) fn hash(
        &mut self,
        encoder: &KeyEncoder,
        join_key_hash: u64,
        row: &[u8],
    ) -> Result<u64> {
        self.bytes.clear();
        self.bytes.extend_from_slice(&join_key_hash.to_le_bytes());
        encoder.project(row, &self.columns, &mut self.bytes)?;
        Ok(hash_key(&self.bytes))
    }
}
