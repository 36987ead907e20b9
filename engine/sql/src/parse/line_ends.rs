//! Line ends and byte order marks in a script. sqlparser's tokenizer ends comments and counts lines only at LF.

use std::borrow::Cow;

const BYTE_ORDER_MARK: char = '\u{feff}';

#[derive(Clone, Copy, PartialEq, Eq)]
enum Within {
    Code,
    Quotes(char),
    LineComment,
    BlockComment,
}

/// Outside of quotes, replaces each single CR with LF and removes byte order marks, which concatenated files have in the middle.
pub(super) fn normalized(text: &str) -> Cow<'_, str> {
    if !text.contains(['\r', BYTE_ORDER_MARK]) {
        return Cow::Borrowed(text);
    }
    let mut result = String::with_capacity(text.len());
    let mut within = Within::Code;
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let next = characters.peek().copied();
        match (within, character) {
            (Within::Quotes(_), _) => result.push(character),
            (_, '\r') if next != Some('\n') => result.push('\n'),
            (_, BYTE_ORDER_MARK) => {}
            _ => result.push(character),
        }
        within = match (within, character, next) {
            (Within::Code, '\'' | '`' | '"', _) => Within::Quotes(character),
            (Within::Code, '-', Some('-')) | (Within::Code, '/', Some('/')) => Within::LineComment,
            (Within::Code, '/', Some('*')) => {
                result.extend(characters.next());
                Within::BlockComment
            }
            (Within::BlockComment, '*', Some('/')) => {
                result.extend(characters.next());
                Within::Code
            }
            (Within::Quotes(quote), _, _) if quote == character => Within::Code,
            (Within::LineComment, '\r' | '\n', _) => Within::Code,
            _ => within,
        };
    }
    Cow::Owned(result)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::{is_complete, parse_script};

    #[test]
    fn only_quoted_text_keeps_single_returns_and_marks() {
        for (text, expected) in [
            ("\u{feff}a\rb\r\n\u{feff}c", "a\nb\r\nc"),
            ("-- it's\r'a\r''\u{feff}'\r", "-- it's\n'a\r''\u{feff}'\n"),
            ("/*/ '\r*/`\r`// '\r\r", "/*/ '\n*/`\r`// '\n\n"),
        ] {
            assert_eq!(normalized(text), expected);
        }
    }

    #[test]
    fn every_line_end_closes_a_comment_and_counts_in_errors() {
        for end in ["\n", "\r\n", "\r"] {
            let script = "\u{feff}-- one\nSELECT 1; -- two\nSELECT 2;\n".replace('\n', end);
            let statements = parse_script(&script).unwrap();
            let texts: Vec<&str> = statements.iter().map(|it| it.text.as_str()).collect();
            assert_eq!(texts, ["SELECT 1", "SELECT 2"]);
            assert!(is_complete(&script));
            let error = parse_script(&format!("{script}  SELEC 3")).unwrap_err();
            assert!(error.to_string().starts_with("line 4, column 3"), "{error}");
        }
    }
}
