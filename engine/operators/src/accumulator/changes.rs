//! Which entries of a column's groups have changed, and which of them a snapshot has frozen.

use std::hash::Hash;

use ahash::RandomState;
use indexmap::IndexMap;
use indexmap::map::Entry;

/// Names of entries, and whether each existed before its first change.
type Names<K> = IndexMap<K, bool, RandomState>;

/// Entries with names `K` and contents `V`.
pub struct Changes<K, V> {
    changed: Names<K>,
    frozen: Names<K>,
    /// Frozen entries that have changed since, as they were.
    thawed: Vec<(K, V)>,
}

impl<K, V> Default for Changes<K, V> {
    fn default() -> Self {
        Self {
            changed: Names::default(),
            frozen: Names::default(),
            thawed: Vec::new(),
        }
    }
}

impl<K: Hash + Eq, V> Changes<K, V> {
    /// Records a change of an entry. Its content `before` is set aside if it is frozen. An entry that comes and goes between two
    /// freezes is not written.
    pub fn record(&mut self, name: K, (existed, exists): (bool, bool), before: impl FnOnce() -> V) {
        if let Some((name, _)) = self.frozen.swap_remove_entry(&name) {
            self.thawed.push((name, before()));
        }
        match self.changed.entry(name) {
            Entry::Vacant(first) => _ = first.insert(existed),
            Entry::Occupied(known) if !exists && !known.get() => _ = known.swap_remove(),
            Entry::Occupied(_) => {}
        }
    }

    pub fn freeze(&mut self) {
        debug_assert!(!self.is_frozen(), "frozen twice");
        self.frozen = std::mem::take(&mut self.changed);
    }

    pub fn is_frozen(&self) -> bool {
        !self.frozen.is_empty() || !self.thawed.is_empty()
    }

    /// Removes at most `limit` frozen entries, with their contents at the freeze.
    pub fn take(
        &mut self,
        limit: usize,
        current: impl Fn(&K) -> V,
    ) -> impl Iterator<Item = (K, V)> {
        let next = move || {
            self.thawed.pop().or_else(|| {
                let (name, _) = self.frozen.pop()?;
                if self.frozen.is_empty() {
                    self.frozen.shrink_to_fit();
                }
                let content = current(&name);
                Some((name, content))
            })
        };
        std::iter::from_fn(next).take(limit)
    }

    pub fn len(&self) -> usize {
        self.changed.len() + self.frozen.len() + self.thawed.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_that_comes_and_goes_is_written_only_if_it_was_there_before() {
        let mut changes = Changes::default();
        for (name, existence) in [
            ("new", [false, true, false]),
            ("old", [true, false, true]),
            ("old", [true, true, false]),
        ] {
            changes.record(name, (existence[0], existence[1]), || ());
            changes.record(name, (existence[1], existence[2]), || ());
        }
        changes.freeze();
        assert_eq!(Vec::from_iter(changes.take(9, |_| ())), [("old", ())]);
    }
}
