//! A line to its fields.

use super::options::CsvOptions;

/// The fields of one record; reused from record to record.
#[derive(Debug, Default)]
pub(super) struct Fields {
    /// Fields without their quotes and escapes, one after another.
    text: String,
    ends: Vec<usize>,
}

impl Fields {
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn get(&self, index: usize) -> Option<&str> {
        let end = *self.ends.get(index)?;
        let start = match index {
            0 => 0,
            _ => self.ends[index - 1],
        };
        self.text.get(start..end)
    }

    /// Splits the first line of `text`, and returns what follows its end.
    pub(super) fn split<'a>(
        &mut self,
        text: &'a str,
        options: &CsvOptions,
    ) -> Result<&'a str, String> {
        self.text.clear();
        self.ends.clear();
        let mut rest = text;
        loop {
            let quote = options.quote.map(char::from);
            rest = match quote.filter(|quote| rest.starts_with(*quote)) {
                Some(quote) => self.quoted(text, &rest[1..], quote, options)?,
                None => self.plain(rest, options),
            };
            self.ends.push(self.text.len());
            match rest.strip_prefix(options.delimiter.as_str()) {
                Some(next) => rest = next,
                None if is_line_end(rest) => return Ok(next_line(rest)),
                None => {
                    let at = text.len() - rest.len();
                    return Err(format!(
                        "byte {at}: expected a delimiter after the closing quote"
                    ));
                }
            }
        }
    }

    /// Up to the delimiter or the end of the line, which is left in the rest.
    fn plain<'a>(&mut self, mut rest: &'a str, options: &CsvOptions) -> &'a str {
        let delimiter = options.delimiter.as_str();
        let first = delimiter.bytes().next().unwrap_or(b',');
        let escape = options.escape.unwrap_or(first);
        loop {
            let is_special =
                |byte| matches!(byte, b'\n' | b'\r') || byte == first || byte == escape;
            let end = rest.bytes().position(is_special).unwrap_or(rest.len());
            self.text.push_str(&rest[..end]);
            rest = &rest[end..];
            if is_line_end(rest) || rest.starts_with(delimiter) {
                return rest;
            }
            rest = self.character(rest, options.escape.map(char::from));
        }
    }

    /// Takes one character, or an escape and the character behind it.
    fn character<'a>(&mut self, text: &'a str, escape: Option<char>) -> &'a str {
        let mut characters = text.chars();
        match characters.next() {
            Some(first) if Some(first) == escape => {
                self.text
                    .extend(characters.next().map(|escaped| match escaped {
                        'n' => '\n',
                        'r' => '\r',
                        't' => '\t',
                        '0' => '\0',
                        other => other,
                    }));
            }
            first => self.text.extend(first),
        }
        characters.as_str()
    }

    fn quoted<'a>(
        &mut self,
        line: &str,
        text: &'a str,
        quote: char,
        options: &CsvOptions,
    ) -> Result<&'a str, String> {
        let escape = options.escape.map(char::from);
        let mut rest = text;
        loop {
            let special = |character| character == quote || Some(character) == escape;
            let Some(at) = rest.find(special) else {
                let at = line.len() - text.len();
                return Err(format!("byte {at}: unterminated quoted field"));
            };
            self.text.push_str(&rest[..at]);
            rest = &rest[at..];
            if !rest.starts_with(quote) {
                rest = self.character(rest, escape);
                continue;
            }
            rest = &rest[1..];
            match rest.strip_prefix(quote) {
                Some(behind) => {
                    self.text.push(quote);
                    rest = behind;
                }
                None => {
                    let is_blank = |it: char| it <= ' ' && !matches!(it, '\n' | '\r');
                    let is_padding = |it| is_blank(it) && !options.delimiter.starts_with(it);
                    return Ok(rest.trim_start_matches(is_padding));
                }
            }
        }
    }
}

/// Whether `text` is empty or starts with a line break.
pub(super) fn is_line_end(text: &str) -> bool {
    matches!(text.as_bytes().first(), None | Some(b'\n' | b'\r'))
}

/// What follows the first LF, CR or CRLF.
pub(super) fn next_line(text: &str) -> &str {
    let end = text.find(['\n', '\r']).map_or("", |at| &text[at..]);
    end.strip_prefix("\r\n").or(end.get(1..)).unwrap_or("")
}
