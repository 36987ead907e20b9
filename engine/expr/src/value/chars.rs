//! Positions in a text, counted in characters.

/// Characters in a text.
#[inline]
pub(crate) fn length(text: &str) -> usize {
    match text.is_ascii() {
        true => text.len(),
        false => text.chars().count(),
    }
}

/// Byte offset of the character at `index`, or the text's end.
#[inline]
pub(crate) fn offset(text: &str, index: usize) -> usize {
    if index >= text.len() || text.as_bytes()[..index].is_ascii() {
        return index.min(text.len());
    }
    let found = text.char_indices().nth(index);
    found.map_or(text.len(), |(at, _)| at)
}
