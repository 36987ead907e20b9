//! Splits a valid JSON text into members and elements, in time that does not depend on its depth.

use std::cell::Cell;
use std::collections::HashMap;
use std::ops::Range;

/// The deepest nesting of a JSON text, as in Jackson and in the `json` format.
const DEPTH: usize = 1000;
/// Rescanning a text of this size at every level costs less than indexing it.
const UNINDEXED_TEXT_BYTES: usize = 4096;
/// Likewise for the outermost levels and for small objects and arrays.
const UNINDEXED_LEVELS: usize = 4;
const UNINDEXED_VALUE_BYTES: usize = 64;

pub(crate) struct Document<'a> {
    text: &'a str,
    /// The length of each large, deeply nested object or array, by its offset.
    lengths: HashMap<usize, usize>,
    /// How many more bytes may be read. At zero, all iterators end.
    work_left: Cell<usize>,
}

impl<'a> Document<'a> {
    pub fn new(text: &'a str) -> Self {
        let mut lengths = HashMap::new();
        if text.len() > UNINDEXED_TEXT_BYTES && may_nest(text, UNINDEXED_LEVELS) {
            visit_containers(text, |range, level| {
                if level > UNINDEXED_LEVELS && range.len() > UNINDEXED_VALUE_BYTES {
                    lengths.insert(range.start, range.len());
                }
            });
        }
        Self {
            text,
            lengths,
            work_left: Cell::new(usize::MAX),
        }
    }

    pub fn root(&self) -> &'a str {
        self.text
    }

    pub fn with_work_limit(self, bytes: usize) -> Self {
        self.work_left.set(bytes);
        self
    }

    pub fn spend(&self, bytes: usize) {
        self.work_left
            .set(self.work_left.get().saturating_sub(bytes));
    }

    /// If so, results are incomplete.
    pub fn is_exhausted(&self) -> bool {
        self.work_left.get() == 0
    }

    /// Keys (still quoted) and values of an object.
    pub fn members<'p>(&self, object: &'p str) -> impl Iterator<Item = (&'p str, &'p str)> {
        let mut rest = object.get(1..).unwrap_or("");
        std::iter::from_fn(move || {
            let key = self.take_value(&mut rest)?;
            Some((key, self.take_value(&mut rest)?))
        })
    }

    pub fn elements<'p>(&self, array: &'p str) -> impl Iterator<Item = &'p str> {
        let mut rest = array.get(1..).unwrap_or("");
        std::iter::from_fn(move || self.take_value(&mut rest))
    }

    /// The next key or value; `None` at the end of the enclosing object or array.
    fn take_value<'p>(&self, rest: &mut &'p str) -> Option<&'p str> {
        let start = rest.trim_start_matches([' ', '\t', '\n', '\r', ',', ':']);
        self.spend(rest.len() - start.len() + 1);
        if self.is_exhausted() {
            return None;
        }
        let length = self.indexed_length(start).unwrap_or_else(|| {
            let length = value_length(start);
            self.spend(length);
            length
        });
        let (value, behind) = start.split_at_checked(length)?;
        *rest = behind;
        (!value.is_empty()).then_some(value)
    }

    /// A part that was built from the text, instead of sliced from it, has no offset in the index.
    fn indexed_length(&self, start: &str) -> Option<usize> {
        if self.lengths.is_empty() {
            return None;
        }
        let offset = start
            .as_ptr()
            .addr()
            .checked_sub(self.text.as_ptr().addr())?;
        self.lengths.get(&offset).copied()
    }
}

pub(super) fn is_too_deep(json: &str) -> bool {
    let mut deepest = 0;
    if json.len() > 2 * DEPTH && may_nest(json, DEPTH) {
        visit_containers(json, |_, level| deepest = level.max(deepest));
    }
    deepest > DEPTH
}

/// A fast test: whether the text has more than `levels` opening brackets.
fn may_nest(json: &str, levels: usize) -> bool {
    let mut brackets = memchr::memchr2_iter(b'{', b'[', json.as_bytes());
    brackets.nth(levels).is_some()
}

/// Visits every object and array with its level, from 1. Stops at the first that is too deep.
fn visit_containers(json: &str, mut visit: impl FnMut(Range<usize>, usize)) {
    let bytes = json.as_bytes();
    let (mut open, mut at) = (Vec::new(), 0);
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => at += string_length(&bytes[at..]) - 1,
            // Functions wrap a text of the greatest depth in a few more levels.
            b'{' | b'[' if open.len() == 2 * DEPTH => return visit(at..at, open.len()),
            b'{' | b'[' => open.push(at),
            b'}' | b']' => {
                if let Some(start) = open.pop() {
                    visit(start..at + 1, open.len() + 1);
                }
            }
            _ => {}
        }
        at += 1;
    }
}

/// The length of the value at the start of the text; 0 at a closing bracket.
fn value_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    let (mut depth, mut at) = (0usize, 0);
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' if depth == 0 => return at + string_length(&bytes[at..]),
            b'"' => at += string_length(&bytes[at..]) - 1,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth == 1 => return at + 1,
            b'}' | b']' | b',' | b' ' | b'\t' | b'\n' | b'\r' if depth == 0 => return at,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    bytes.len()
}

/// The length of the string at the start, with its quotes.
fn string_length(bytes: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    bytes.len()
}
