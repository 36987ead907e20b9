//! Validates a JSON text and records the position of each value, in one pass.
//!
//! Only ordinary texts are indexed: valid objects and arrays of moderate size and depth, whose keys have
//! no escapes. All others are left to `json.rs`, which therefore decides what is invalid.

use super::json::plain_length;

/// With these limits, no path through an indexed text comes near the limit on work.
const DEPTH: usize = 32;
const TEXT_BYTES: usize = u16::MAX as usize;

/// A value and its key, as offsets in the text. Its members or elements follow it in the index.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Entry {
    key: (u16, u16),
    value: (u16, u16),
    /// The number of entries of the value, this one included.
    size: u16,
}

/// Appends the entries of a text, or returns `false` and appends nothing.
pub(crate) fn index(text: &str, entries: &mut Vec<Entry>) -> bool {
    let first = entries.len();
    let mut scanner = Scanner {
        text: text.as_bytes(),
        at: 0,
        entries,
    };
    let is_indexed = text.len() <= TEXT_BYTES
        && matches!(scanner.peek(), Some(b'{' | b'['))
        && scanner.value((0, 0), 0).is_some()
        && scanner.peek().is_none();
    if !is_indexed {
        entries.truncate(first);
    }
    is_indexed
}

/// A value in an indexed text.
#[derive(Clone, Copy)]
pub(crate) struct Indexed<'e, 't> {
    document: &'t str,
    /// The first one is the value's own.
    entries: &'e [Entry],
}

impl<'e, 't> Indexed<'e, 't> {
    /// `entries` starts with those that [`index`] appended for the document.
    pub fn root(document: &'t str, entries: &'e [Entry]) -> Self {
        Self { document, entries }
    }

    pub fn text(self) -> &'t str {
        let (start, end) = self.entries[0].value;
        &self.document[start.into()..end.into()]
    }

    /// The last member with the key, if the value is an object.
    pub fn member(self, key: &str) -> Option<Self> {
        let has_key = |member: &Self| {
            let (start, end) = member.entries[0].key;
            usize::from(end - start) == key.len()
                && self.document.as_bytes()[start.into()..end.into()] == *key.as_bytes()
        };
        self.children(b'{')?.filter(has_key).last()
    }

    pub fn element(self, index: usize) -> Option<Self> {
        self.children(b'[')?.nth(index)
    }

    fn children(self, bracket: u8) -> Option<impl Iterator<Item = Self>> {
        let own = self.entries[0];
        let mut rest = &self.entries[1..own.size.into()];
        let children = std::iter::from_fn(move || {
            let entries;
            (entries, rest) = rest.split_at(rest.first()?.size.into());
            Some(Self { entries, ..self })
        });
        (self.document.as_bytes()[usize::from(own.value.0)] == bracket).then_some(children)
    }
}

struct Scanner<'a> {
    text: &'a [u8],
    at: usize,
    entries: &'a mut Vec<Entry>,
}

impl Scanner<'_> {
    /// Skips white space and returns the next byte.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.get(self.at)? {
                b' ' | b'\n' | b'\t' | b'\r' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    #[inline(always)]
    fn expect(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    /// Takes the next byte if it is one of `bytes`.
    #[inline(always)]
    fn take(&mut self, bytes: &[u8]) -> bool {
        let found = self
            .text
            .get(self.at)
            .is_some_and(|next| bytes.iter().any(|it| it == next));
        self.at += usize::from(found);
        found
    }

    #[inline(always)]
    fn value(&mut self, key: (u16, u16), depth: usize) -> Option<()> {
        let first = self.peek()?;
        let start = self.at as u16;
        match first {
            b'{' | b'[' => return self.container(key, first == b'{', depth),
            b'"' => self.string()?,
            b't' => self.word(b"true")?,
            b'f' => self.word(b"false")?,
            b'n' => self.word(b"null")?,
            _ => self.number()?,
        }
        let value = (start, self.at as u16);
        self.entries.push(Entry {
            key,
            value,
            size: 1,
        });
        Some(())
    }

    fn container(&mut self, key: (u16, u16), is_object: bool, depth: usize) -> Option<()> {
        (depth < DEPTH).then_some(())?;
        let (own, start) = (self.entries.len(), self.at as u16);
        let closing = if is_object { b'}' } else { b']' };
        self.entries.push(Entry::default());
        self.at += 1;
        if self.expect(closing).is_none() {
            loop {
                let key = if is_object { self.key()? } else { (0, 0) };
                self.value(key, depth + 1)?;
                if self.expect(b',').is_none() {
                    break self.expect(closing)?;
                }
            }
        }
        let (value, size) = ((start, self.at as u16), (self.entries.len() - own) as u16);
        self.entries[own] = Entry { key, value, size };
        Some(())
    }

    /// Reads `"key":`.
    #[inline(always)]
    fn key(&mut self) -> Option<(u16, u16)> {
        self.expect(b'"')?;
        let start = self.at;
        self.at += plain_length(&self.text[start..]);
        let key = (start as u16, self.at as u16);
        self.take(b"\"").then(|| self.expect(b':'))??;
        Some(key)
    }

    #[inline(always)]
    fn string(&mut self) -> Option<()> {
        self.at += 1;
        loop {
            self.at += plain_length(&self.text[self.at..]);
            self.at += match &self.text[self.at..] {
                [b'"', ..] => break,
                [
                    b'\\',
                    b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't',
                    ..,
                ] => 2,
                [b'\\', b'u', rest @ ..] if rest.get(..4)?.iter().all(u8::is_ascii_hexdigit) => 6,
                _ => return None,
            };
        }
        self.at += 1;
        Some(())
    }

    fn word(&mut self, word: &[u8]) -> Option<()> {
        self.text[self.at..]
            .starts_with(word)
            .then(|| self.at += word.len())
    }

    #[inline(always)]
    fn number(&mut self) -> Option<()> {
        self.take(b"-");
        if !self.take(b"0") {
            self.digits()?;
        }
        if self.take(b".") {
            self.digits()?;
        }
        if self.take(b"eE") {
            self.take(b"+-");
            self.digits()?;
        }
        Some(())
    }

    #[inline(always)]
    fn digits(&mut self) -> Option<()> {
        let count = self.text[self.at..]
            .iter()
            .take_while(|it| it.is_ascii_digit())
            .count();
        self.at += count;
        (count > 0).then_some(())
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::super::json_path::Path;
    use super::*;
    use crate::testing::mutated;

    fn random_json(random: &mut SmallRng, depth: usize) -> String {
        const SCALARS: &[&str] = &[
            "0",
            "-12",
            "1.50",
            "2E+3",
            "true",
            "false",
            "null",
            r#""""#,
            r#""a longer text, with é and ]}""#,
            r#""\"\\\n\u00e9\ud800""#,
        ];
        let kind = if depth == 0 {
            2
        } else {
            random.random_range(0..depth.max(2) + 1) % 3
        };
        let parts: Vec<String> = match kind {
            2 => return SCALARS.choose(random).unwrap().to_string(),
            _ => (0..random.random_range(0..4))
                .map(|_| random_json(random, depth - 1))
                .collect(),
        };
        if kind == 1 {
            return format!("[{}]", parts.join(", "));
        }
        let keys = ["a", "a", "b", "é", "", "a", "b", r"\u0061"];
        let members = parts
            .iter()
            .map(|it| format!("\"{}\" :{it}", keys.choose(random).unwrap()));
        format!(" {{{}\n}}", members.collect::<Vec<_>>().join(","))
    }

    #[test]
    fn paths_find_the_same_with_and_without_an_index() {
        let paths = [
            "$",
            "$.a",
            "lax $.b",
            "$.é",
            "$['']",
            "$.a.a",
            "lax $.a[1]",
            "$[0]",
            "$[2].b",
            "$[0][0]",
        ];
        let paths = paths.map(|path| Path::parse(path).unwrap());
        assert!(paths.iter().all(Path::is_direct));
        let damage = [
            "\"", "\\", ",", ":", "{", "}", "[", "]", "0", "-", ".", "e", " ", "\t", "u",
        ];
        let mut random = SmallRng::seed_from_u64(1);
        let (mut entries, mut indexed) = (Vec::new(), 0);
        for _ in 0..20_000 {
            let text = random_json(&mut random, 3);
            let text = mutated(&mut random, &text, &damage);
            let first = entries.len();
            if !index(&text, &mut entries) {
                assert_eq!(entries.len(), first);
                continue;
            }
            indexed += 1;
            for path in &paths {
                let root = Indexed::root(&text, &entries[first..]);
                assert_eq!(
                    path.find_indexed(root),
                    path.find(&text),
                    "{path:?} in {text}"
                );
            }
        }
        assert!(indexed > 4000, "{indexed}");
    }

    #[test]
    fn large_and_deep_texts_are_not_indexed() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        let long = |bytes| format!("[\"{}\"]", "x".repeat(bytes - 4));
        for (text, expected) in [
            (nested(DEPTH), true),
            (nested(DEPTH + 1), false),
            (long(TEXT_BYTES), true),
            (long(TEXT_BYTES + 1), false),
        ] {
            let mut entries = Vec::new();
            assert_eq!(index(&text, &mut entries), expected);
            assert!(!expected || Indexed::root(&text, &entries).text() == text);
        }
    }
}
