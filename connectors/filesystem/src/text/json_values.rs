//! Finds the ends of JSON values in files that do not have one value per line: Firehose objects and pretty-printed files.

use serde::de::IgnoredAny;

/// Tracks the nesting of the current value. It does not validate: the decoder does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct JsonValues {
    /// If false, a line end also ends a value, so that a truncated line cannot swallow the following ones.
    pub spans_lines: bool,
    depth: usize,
    in_string: bool,
    escaped: bool,
}

/// Where a record ends.
pub(super) enum Cut {
    /// At the closing bracket.
    Value(usize),
    /// At a CR or LF.
    Line(usize),
}

impl JsonValues {
    /// For a file that starts with `head`; `None` if its first line is a single value or malformed.
    pub(super) fn of_file(head: &[u8], is_whole: bool) -> Option<Self> {
        let head = head.trim_ascii_start();
        let mut values = serde_json::Deserializer::from_slice(head).into_iter::<IgnoredAny>();
        let (first, rest) = match values.next()? {
            Ok(_) => head.split_at_checked(values.byte_offset())?,
            Err(error) if error.is_eof() && !is_whole => (head, &[][..]),
            Err(_) => return None,
        };
        let spans_lines =
            first.contains(&b'\n') || (first.contains(&b'\r') && !head.contains(&b'\n'));
        let next = rest.iter().find(|byte| !matches!(byte, b' ' | b'\t'));
        (spans_lines || matches!(next, Some(b'{' | b'['))).then_some(Self {
            spans_lines,
            ..Self::default()
        })
    }

    pub(super) fn spanning() -> Self {
        Self {
            spans_lines: true,
            ..Self::default()
        }
    }

    /// Whether a value has begun and not ended.
    pub(super) fn is_open(&self) -> bool {
        self.depth > 0
    }

    /// Continues with `bytes` up to the end of the record.
    pub(super) fn find(&mut self, bytes: &[u8], cr_ends_lines: bool) -> Option<Cut> {
        for (at, &byte) in bytes.iter().enumerate() {
            if byte == b'\n' || (byte == b'\r' && cr_ends_lines) {
                (self.in_string, self.escaped) = (false, false);
                if !self.spans_lines || self.depth == 0 {
                    self.depth = 0;
                    return Some(Cut::Line(at));
                }
            } else if self.in_string {
                self.in_string = self.escaped || byte != b'"';
                self.escaped = !self.escaped && byte == b'\\';
            } else if byte == b'"' {
                self.in_string = true;
            } else if matches!(byte, b'{' | b'[') {
                self.depth += 1;
            } else if matches!(byte, b'}' | b']') && self.depth > 0 {
                self.depth -= 1;
                if self.depth == 0 {
                    return Some(Cut::Value(at));
                }
            }
        }
        None
    }
}

/// Whether `line` begins a pretty-printed value, as opposed to being complete or truncated. `None` if more than `following` is needed to tell.
pub(super) fn is_continued(line: &[u8], following: &[u8]) -> Option<bool> {
    let Some(last @ (b'{' | b'[' | b',' | b':')) = line.trim_ascii_end().last() else {
        return Some(false);
    };
    let mut values = JsonValues::default();
    if values.find(line, false).is_some() || !values.is_open() {
        return Some(false);
    }
    let first = following.trim_ascii_start().first()?;
    Some(indentation(following) > indentation(line) || (*last == b'{' && *first == b'"'))
}

/// The indentation of the first line that is not blank.
fn indentation(text: &[u8]) -> usize {
    let blank = &text[..text.len() - text.trim_ascii_start().len()];
    blank.iter().rev().take_while(|it| !is_line_end(it)).count()
}

fn is_line_end(byte: &u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

/// Whether the layout confirms that a malformed record is exactly one object: only its braces are not indented.
pub(super) fn is_one_object(record: &[u8]) -> bool {
    let mut lines = record.split(is_line_end).filter(|line| !line.is_empty());
    lines.next().is_some_and(|line| line.starts_with(b"{"))
        && lines.next_back().is_some_and(|line| line == b"}")
        && lines.all(|line| indentation(line) > 0)
}
