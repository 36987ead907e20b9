//! The keys of JSON_OBJECTAGG in sessions. A row also fails if it would merge two sessions that share a key.

use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use arrow::array::BooleanArray;
use weir_dataflow::{Batch, Result};

use super::SessionAggregate;
use super::sessions::{Placed, Session, Sessions};
use crate::codec::ordered;
use crate::state::State;
use crate::unique_keys::{ObjectKeys, check_disjoint};

impl SessionAggregate {
    /// Marks the rows that can be counted, by placing them in copies of their sessions. `None` if no keys must be unique.
    pub(super) fn check_keys(
        &mut self,
        batch: &Batch,
        times: &[i64],
        state: &mut State<'_>,
    ) -> Result<Option<BooleanArray>> {
        let Some(unique_keys) = &self.unique_keys else {
            return Ok(None);
        };
        self.keys.encode(&self.emitter.encoder, batch.data())?;
        self.sessions.resolve(&mut self.keys, state)?;
        let clock = &self.emitter.clock;
        let local = clock.local(Cow::Borrowed(times));
        let instants = clock.instants(&local);
        let mut copies = HashMap::<u32, Sessions>::new();
        let (mut taken, mut failures) = (HashMap::<(u32, i64), ObjectKeys>::new(), Vec::new());
        for (row, (time, instant)) in local.iter().zip(instants.iter()).enumerate() {
            let (slot, hash) = (self.keys.slots[row], self.keys.hashes[row]);
            let open = copies
                .entry(slot)
                .or_insert_with(|| Sessions(self.sessions.get(slot).0.clone()));
            let own = Session {
                start: *time,
                end: time.saturating_add(self.window.size_ms),
                id: *instant,
            };
            let touched = open.0.iter().filter(|session| session.touches(&own));
            let touched = Vec::from_iter(touched.map(|session| (slot, session.id)));
            for session in &touched {
                if let Entry::Vacant(entry) = taken.entry(*session) {
                    let name = [&ordered(session.1), self.keys.encoded.get(row)].concat();
                    entry.insert(unique_keys.stored([&self.store], (&name, hash), state)?);
                }
            }
            let added = unique_keys.of_row(batch.data(), row)?.and_then(|keys| {
                let mut parts = vec![&keys];
                for existing in touched.iter().filter_map(|session| taken.get(session)) {
                    parts
                        .iter()
                        .try_for_each(|part| check_disjoint(part, existing))?;
                    parts.push(existing);
                }
                Ok(keys)
            });
            let mut keys = match added {
                Ok(keys) => keys,
                Err(error) => {
                    failures.push((row, error));
                    continue;
                }
            };
            let (id, merged) = match open.place(own, clock.watermark(self.progress.of_hash(hash))) {
                Placed::Late => continue,
                Placed::Opened => (own.id, Vec::new()),
                Placed::In { id, merged } => (id, merged),
            };
            let merged = merged
                .into_iter()
                .filter_map(|id| taken.remove(&(slot, id)));
            keys.extend(merged.flatten());
            taken.entry((slot, id)).or_default().extend(keys);
        }
        Ok(Some(unique_keys.report(batch.data(), &failures)))
    }
}
