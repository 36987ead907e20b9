//! A semi or anti join whose right rows are nothing but keys. Each left row then matches all right rows of its key.

use ahash::AHashMap;
use arrow::datatypes::Schema;
use weir_proto::{EXISTS_COLUMN, v1};

use super::chunk::Chunk;
use crate::state::{NONE, Side};

/// Counts the right rows of each key.
pub struct Presence {
    /// Only the first right row of a key and the retraction of its last meet the key's left rows.
    skips_repeated: bool,
    /// Each match renews a left row, which must outlive the retraction of the last. So a chunk's first row of a key meets them too.
    renews: bool,
    /// For each row of the current right chunk: how many right rows its key has afterwards.
    pub counts: Vec<u32>,
}

impl Presence {
    /// `None` if the join is of another kind.
    pub fn of(spec: &v1::Join, right: &Schema) -> Option<Self> {
        let has_bare_keys = (0..).zip(right.fields()).all(|(column, field)| {
            spec.right_keys.contains(&column) || field.name() == EXISTS_COLUMN
        });
        let is_plain = spec.condition.is_none() && spec.right_primary_key.is_empty();
        (spec.kind().is_filter() && is_plain && has_bare_keys).then(|| Self {
            skips_repeated: spec.skips_repeated_keys,
            renews: spec.left_ttl_ms > 0 && spec.right_retracts,
            counts: Vec::new(),
        })
    }

    /// Counts a chunk of right rows. `side` has the stored rows of its keys.
    pub fn count(&mut self, chunk: &mut Chunk, side: &mut Side) {
        let mut by_slot = AHashMap::new();
        self.counts = vec![0; chunk.slots.len()];
        let slots = chunk.slots.iter_mut().enumerate();
        for (row, slot) in slots.filter(|(_, slot)| **slot != NONE) {
            let renews = self.renews && !by_slot.contains_key(&*slot);
            let count = by_slot.entry(*slot).or_insert_with(|| {
                let mut stored = None;
                side.of_key(*slot, chunk.now_ms, |entry, _| stored = Some(entry));
                stored.map_or(0, |entry| side.count(entry))
            });
            let (before, retracts) = (*count, chunk.batch.kind(row).is_retraction());
            *count = before.saturating_add_signed(if retracts { -1 } else { 1 });
            self.counts[row] = *count;
            if self.skips_repeated && !renews && before.min(*count) > 0 {
                chunk.unpaired.push((row, std::mem::replace(slot, NONE)));
            }
        }
    }
}
