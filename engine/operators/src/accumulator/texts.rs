//! Texts of any length by slot, and what they take together: a working set of them may be full with few groups.

/// What the allocator takes for a text: the next larger of its sizes, of which there are eight between a power of two and the next.
fn allocated(text: &[u8]) -> usize {
    match text.len() {
        0 => 0,
        length => (length + length / 8).max(16),
    }
}

/// See the file's head.
#[derive(Debug, Default)]
pub struct Texts {
    texts: Vec<Box<[u8]>>,
    allocated: usize,
}

impl Texts {
    /// Makes slots up to `length`, of nothing.
    pub fn grow(&mut self, length: usize) {
        self.texts.resize(length, Box::default());
    }

    /// Text of a slot.
    #[inline]
    pub fn at(&self, slot: usize) -> &[u8] {
        &self.texts[slot]
    }

    /// Replaces a slot's text.
    pub fn set(&mut self, slot: usize, text: &[u8]) {
        let old = &mut self.texts[slot];
        if old.len() == text.len() {
            old.copy_from_slice(text);
            return;
        }
        self.allocated += allocated(text);
        self.allocated -= allocated(old);
        *old = text.into();
    }

    /// Bytes in memory.
    pub fn memory(&self) -> usize {
        self.texts.capacity() * size_of::<Box<[u8]>>() + self.allocated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_follows_the_texts() {
        let mut texts = Texts::default();
        texts.grow(10);
        let empty = texts.memory();
        texts.set(3, &[1; 80_000]);
        assert!((80_000..100_000).contains(&(texts.memory() - empty)));
        texts.set(3, &[2; 80_000]);
        assert_eq!(texts.at(3), &[2; 80_000]);
        texts.set(3, b"");
        assert_eq!((texts.at(3), texts.memory()), (&b""[..], empty));
    }
}
