//! The slots of join keys.

use weir_dataflow::Result;
use weir_dataflow::key::{EncodedKeys, KeyEncoder};
use weir_layout::tables::JoinSide;

use super::chunk::Chunk;
use crate::input::null_rows;
use crate::state::{JoinTable, NONE};

/// Finds the slots of a batch's keys.
pub struct JoinKeys {
    encoders: Vec<KeyEncoder>,
    /// One a key: NULL equals NULL.
    null_safe: Vec<bool>,
    keys: EncodedKeys,
    /// The only input whose rows with a NULL key get a slot. They find no partners there.
    pub storing_nulls: Option<usize>,
    /// The rows of the last chunk that have such a slot, in ascending order.
    pub stored_nulls: Vec<usize>,
}

impl JoinKeys {
    /// # Errors
    /// If a column's type cannot be a key.
    pub fn new(sides: &[JoinSide], null_safe: &[bool]) -> Result<Self> {
        let encoders = sides.iter().map(|side| side.key.encoder());
        Ok(Self {
            encoders: encoders.collect::<Result<_>>()?,
            null_safe: null_safe.to_vec(),
            keys: EncodedKeys::default(),
            storing_nulls: None,
            stored_nulls: Vec::new(),
        })
    }

    /// A key of the chunk that [`Self::locate`] was last called for.
    pub fn key(&self, row: usize) -> &[u8] {
        self.keys.get(row)
    }

    /// Sets the slots of a chunk.
    pub fn locate(&mut self, chunk: &mut Chunk, store: &mut JoinTable) -> Result<()> {
        let (batch, slots) = (chunk.batch.data(), &mut chunk.slots);
        let encoder = &self.encoders[chunk.input];
        encoder.encode_into(batch, &mut self.keys)?;
        let matter = encoder.columns().iter().zip(&self.null_safe);
        let strict = matter.filter_map(|(column, null_safe)| (!null_safe).then_some(column));
        let has_null = null_rows(batch, strict);
        slots.clear();
        self.stored_nulls.clear();
        let stores_nulls = self.storing_nulls == Some(chunk.input);
        for (row, key) in self.keys.iter().enumerate() {
            let is_null = has_null(row);
            self.stored_nulls
                .extend((is_null && stores_nulls).then_some(row));
            slots.push(if is_null && !stores_nulls {
                NONE
            } else {
                store.slot_of(key)
            });
        }
        store.prepare(slots);
        Ok(())
    }
}
