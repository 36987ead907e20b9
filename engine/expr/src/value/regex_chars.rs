//! The parts of a Java regular expression that match one character: literals, escapes and classes.

use std::ops::RangeInclusive;

use super::regex_syntax::{Flags, Rejected, Result};

/// The deepest nesting of classes.
const DEPTH: usize = 32;
const SURROGATES: RangeInclusive<u32> = 0xD800..=0xDFFF;
/// The members of a class that matches nothing.
const NOTHING: &str = r"[^\x{0}-\x{10FFFF}]";

/// The classes that Java names, with their ASCII members and the Unicode ones of `(?U)`.
const NAMED: [(&str, &str, &str); 19] = [
    ("ASCII", r"\x{0}-\x{7F}", r"\x{0}-\x{7F}"),
    ("Alnum", "0-9A-Za-z", r"\p{Alphabetic}\d"),
    ("Alpha", "A-Za-z", r"\p{Alphabetic}"),
    ("Blank", r" \t", r"\p{Zs}\t"),
    ("Cntrl", r"\x{0}-\x{1F}\x{7F}", r"\p{Cc}"),
    ("Digit", "0-9", r"\d"),
    ("Graph", "!-~", r"[^\s\p{Cc}\p{Cn}]"),
    ("Lower", "a-z", r"\p{Lowercase}"),
    ("Print", " -~", r"[^\p{Zl}\p{Zp}\p{Cc}\p{Cn}]"),
    ("Punct", r"!-/:-@\[-`\x{7B}-~", r"\p{P}"),
    ("Space", r" \t-\r", r"\s"),
    ("Upper", "A-Z", r"\p{Uppercase}"),
    ("XDigit", "0-9A-Fa-f", r"\d\p{Hex_Digit}"),
    ("javaDigit", r"\d", r"\d"),
    ("javaLetter", r"\p{L}", r"\p{L}"),
    ("javaLetterOrDigit", r"\p{L}\d", r"\p{L}\d"),
    ("javaLowerCase", r"\p{Lowercase}", r"\p{Lowercase}"),
    ("javaUpperCase", r"\p{Uppercase}", r"\p{Uppercase}"),
    ("Word", "0-9A-Za-z_", r"\w"),
];

/// What an escape stands for.
enum Escaped {
    /// A code point, which may be half of a surrogate pair.
    Character(u32),
    Class(String),
}

/// The unread part of a pattern.
pub(super) struct Reader<'a> {
    rest: &'a str,
    pub flags: Flags,
}

impl<'a> Reader<'a> {
    pub fn new(pattern: &'a str) -> Self {
        Self {
            rest: pattern,
            flags: Flags::default(),
        }
    }

    pub fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    pub fn character(&mut self) -> Result<char> {
        let c = self.peek().ok_or(Rejected::Invalid)?;
        self.rest = &self.rest[c.len_utf8()..];
        Ok(c)
    }

    /// The next character that is not part of a comment.
    pub fn token(&mut self) -> Option<char> {
        loop {
            match self.character().ok()? {
                '#' if self.flags.comments => {
                    self.rest = self.rest.trim_start_matches(|c| c != '\n');
                }
                c if self.flags.comments && c.is_ascii_whitespace() => {}
                c => return Some(c),
            }
        }
    }

    pub fn take(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// The text before `end`, which is skipped.
    pub fn until(&mut self, end: char) -> Result<&'a str> {
        let (text, rest) = self.rest.split_once(end).ok_or(Rejected::Invalid)?;
        self.rest = rest;
        Ok(text)
    }

    /// Translates the class whose `[` was just read.
    pub fn class(&mut self) -> Result<String> {
        Ok(with_case(self.nested_class(1)?, self.flags))
    }

    /// Translates an escape outside of a class.
    pub fn escaped_atom(&mut self, letter: char) -> Result<String> {
        Ok(match self.escape(letter)? {
            Escaped::Character(code) => literal(code, self.flags),
            Escaped::Class(class) => with_case(class, self.flags),
        })
    }

    fn nested_class(&mut self, depth: usize) -> Result<String> {
        if depth > DEPTH {
            return Err(Rejected::Unsupported(
                "its character classes are nested more than 32 levels deep",
            ));
        }
        let mut class = if self.take("^") { "[^" } else { "[" }.to_owned();
        let empty = class.len();
        loop {
            let member = match self.token().ok_or(Rejected::Invalid)? {
                ']' if class.len() > empty => return Ok(class + "]"),
                '[' => Escaped::Class(self.nested_class(depth + 1)?),
                '&' if self.take("&") => Escaped::Class("&&".to_owned()),
                c => self.member(c)?,
            };
            match member {
                Escaped::Class(members) => class.push_str(&members),
                Escaped::Character(first) => {
                    let last = self.range_end(first)?;
                    class.push_str(&members(first..=last, self.flags));
                }
            }
        }
    }

    fn member(&mut self, c: char) -> Result<Escaped> {
        if c != '\\' {
            return Ok(Escaped::Character(c.into()));
        }
        let letter = self.character()?;
        self.escape(letter)
    }

    fn range_end(&mut self, first: u32) -> Result<u32> {
        if self.rest.starts_with("-]") || self.rest.starts_with("-[") || !self.take("-") {
            return Ok(first);
        }
        let c = self.character()?;
        match self.member(c)? {
            Escaped::Character(last) if last >= first => Ok(last),
            _ => Err(Rejected::Invalid),
        }
    }

    fn escape(&mut self, letter: char) -> Result<Escaped> {
        let members = match letter.to_ascii_lowercase() {
            'd' => self.named("Digit")?,
            's' => self.named("Space")?,
            'w' => self.named("Word")?,
            'h' => r"\t\x{180E}\p{Zs}".to_owned(),
            'v' => r"\n-\r\x{85}\x{2028}\x{2029}".to_owned(),
            'p' if self.take("{") => {
                let name = self.until('}')?;
                self.named(name)?
            }
            'p' => format!("\\p{}", self.character()?),
            _ => return self.code_point(letter).map(Escaped::Character),
        };
        let negation = if letter.is_uppercase() { "^" } else { "" };
        Ok(Escaped::Class(format!("[{negation}{members}]")))
    }

    /// The members of `\p{name}`.
    fn named(&self, name: &str) -> Result<String> {
        let bare = name.strip_prefix("Is");
        let name = match bare.unwrap_or(name) {
            "Lower" | "Upper" if self.flags.ignore_case => "Alpha",
            name => name,
        };
        match NAMED.iter().find(|entry| entry.0 == name) {
            Some((_, _, unicode)) if self.flags.unicode_classes || bare.is_some() => {
                Ok((*unicode).to_owned())
            }
            Some((_, ascii, _)) => Ok((*ascii).to_owned()),
            None if ["In", "blk=", "block=", "java"]
                .iter()
                .any(|it| name.starts_with(it)) =>
            {
                Err(Rejected::Unsupported(
                    "it uses a Unicode block or a java.lang.Character class",
                ))
            }
            None if name == "Cs" => Ok(NOTHING.to_owned()),
            None => Ok(format!("\\p{{{name}}}")),
        }
    }

    fn code_point(&mut self, letter: char) -> Result<u32> {
        Ok(match letter {
            'a' => 0x07,
            't' => 0x09,
            'n' => 0x0A,
            'f' => 0x0C,
            'r' => 0x0D,
            'e' => 0x1B,
            'c' => u32::from(self.character()?) ^ 0x40,
            '0' => {
                let most = if self.rest.starts_with(['0', '1', '2', '3']) {
                    3
                } else {
                    2
                };
                let digits = self.rest.chars().take(most).take_while(|c| c.is_digit(8));
                self.number(digits.count(), 8)?
            }
            'x' if self.take("{") => {
                let code = u32::from_str_radix(self.until('}')?, 16).ok();
                code.filter(|code| *code <= u32::from(char::MAX))
                    .ok_or(Rejected::Invalid)?
            }
            'x' => self.number(2, 16)?,
            'u' => self.utf16()?,
            _ if letter.is_ascii_alphanumeric() => return Err(Rejected::Invalid),
            _ => letter.into(),
        })
    }

    /// The digits of `\uXXXX`, and a second escape if the two are a surrogate pair.
    fn utf16(&mut self) -> Result<u32> {
        let high = self.number(4, 16)?;
        let before = self.rest;
        if (0xD800..0xDC00).contains(&high)
            && self.take("\\u")
            && let Ok(low @ 0xDC00..=0xDFFF) = self.number(4, 16)
        {
            return Ok(0x10000 + ((high - 0xD800) << 10) + (low - 0xDC00));
        }
        self.rest = before;
        Ok(high)
    }

    fn number(&mut self, digits: usize, radix: u32) -> Result<u32> {
        let (number, rest) = self
            .rest
            .split_at_checked(digits)
            .ok_or(Rejected::Invalid)?;
        self.rest = rest;
        u32::from_str_radix(number, radix).map_err(|_| Rejected::Invalid)
    }
}

/// An atom that matches one code point.
pub(super) fn literal(code: u32, flags: Flags) -> String {
    match char::from_u32(code) {
        Some(c) if !(flags.ignore_case && c.is_alphabetic()) => escaped(code),
        _ => with_case(format!("[{}]", members(code..=code, flags)), flags),
    }
}

fn with_case(class: String, flags: Flags) -> String {
    match flags.ignore_case && flags.unicode_case {
        true => format!("(?i:{class})"),
        false => class,
    }
}

/// A range as members of a class. No text contains a lone surrogate, so those are left out.
fn members(range: RangeInclusive<u32>, flags: Flags) -> String {
    let within = |from: u32, to: u32| from.max(*range.start())..=to.min(*range.end());
    let mut ranges = vec![
        within(0, SURROGATES.start() - 1),
        within(SURROGATES.end() + 1, u32::MAX),
    ];
    if flags.ignore_case {
        let letters = [
            within('a'.into(), 'z'.into()),
            within('A'.into(), 'Z'.into()),
        ];
        let letters = letters.into_iter().filter(|letters| !letters.is_empty());
        ranges.extend(letters.map(|letters| letters.start() ^ 0x20..=letters.end() ^ 0x20));
    }
    ranges.retain(|range| !range.is_empty());
    if ranges.is_empty() {
        return NOTHING.to_owned();
    }
    let written = ranges.iter();
    let written = written.map(|range| [escaped(*range.start()), escaped(*range.end())].join("-"));
    written.collect()
}

fn escaped(code: u32) -> String {
    match char::from_u32(code) {
        Some(c) if c.is_ascii_alphanumeric() => c.to_string(),
        _ => format!("\\x{{{code:X}}}"),
    }
}
