//! Which entries of a column's groups have changed, and which of them a snapshot has frozen.

use std::collections::BTreeSet;

/// Entries with names `K` and contents `V`.
pub struct Changes<K, V> {
    changed: BTreeSet<K>,
    frozen: BTreeSet<K>,
    /// Frozen entries that have changed since, as they were.
    thawed: Vec<(K, V)>,
}

impl<K, V> Default for Changes<K, V> {
    fn default() -> Self {
        Self {
            changed: BTreeSet::new(),
            frozen: BTreeSet::new(),
            thawed: Vec::new(),
        }
    }
}

impl<K: Ord, V> Changes<K, V> {
    /// Records a change of an entry. Its content `before` is set aside if it is frozen.
    pub fn record(&mut self, name: K, before: impl FnOnce() -> V) {
        let frozen = self.frozen.take(&name);
        self.thawed.extend(frozen.map(|name| (name, before())));
        self.changed.insert(name);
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
                let name = self.frozen.pop_first()?;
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
