//! Translates Java's regular expressions to the syntax of the `regex` and `fancy-regex` crates.
//!
//! Flags are applied here to each atom, because their meanings differ: `(?i)` covers only ASCII in
//! Java, and so do `\d`, `\w` and `\s`.

use std::collections::HashMap;

use super::regex_chars::{Reader, literal};

pub(crate) const PATTERN_BYTES: usize = 1 << 20;
/// The deepest nesting of groups. `fancy-regex` accepts 64 levels, of which translation adds a few.
const DEPTH: usize = 60;

pub(super) const LINE_ENDS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];
const LINE_END: &str = r"\n\r\x{85}\x{2028}\x{2029}";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rejected {
    /// Java rejects the pattern too.
    Invalid,
    Unsupported(&'static str),
}

pub(super) type Result<T> = std::result::Result<T, Rejected>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Engine {
    Linear,
    Backtracking,
}

#[derive(Debug, Default)]
pub(super) struct Translation {
    pub pattern: String,
    pub groups: usize,
    pub needs_backtracking: bool,
    /// For the linear engine, `$` and `\Z` became `\z`. That is wrong for a text that ends a line.
    pub has_end_anchor: bool,
}

/// Java's inline flags.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Flags {
    pub ignore_case: bool,
    pub unicode_case: bool,
    pub unicode_classes: bool,
    pub comments: bool,
    multiline: bool,
    dot_all: bool,
    unix_lines: bool,
}

pub(super) fn translate(pattern: &str, engine: Engine) -> Result<Translation> {
    if pattern.len() > PATTERN_BYTES {
        return Err(Rejected::Unsupported("it is longer than 1 MiB"));
    }
    let unquoted = unquoted(pattern);
    let mut translator = Translator {
        input: Reader::new(&unquoted),
        engine,
        outer_flags: Vec::new(),
        names: HashMap::new(),
        can_repeat: false,
        out: Translation::default(),
    };
    while let Some(c) = translator.input.token() {
        translator.step(c)?;
    }
    match translator.outer_flags.is_empty() {
        true => Ok(translator.out),
        false => Err(Rejected::Invalid),
    }
}

/// Replaces `\Q...\E` by escaped characters.
fn unquoted(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match chars.as_str().strip_prefix('Q').filter(|_| c == '\\') {
            Some(rest) => {
                let (quoted, behind) = rest.split_once("\\E").unwrap_or((rest, ""));
                out.extend(quoted.chars().map(|c| format!("\\x{{{:X}}}", u32::from(c))));
                chars = behind.chars();
            }
            None if c == '\\' => out.extend([c].into_iter().chain(chars.next())),
            None => out.push(c),
        }
    }
    out
}

struct Translator<'a> {
    input: Reader<'a>,
    engine: Engine,
    /// The flags to restore at the end of each open group.
    outer_flags: Vec<Flags>,
    names: HashMap<&'a str, usize>,
    /// A quantifier may follow.
    can_repeat: bool,
    out: Translation,
}

impl Translator<'_> {
    fn step(&mut self, c: char) -> Result<()> {
        let flags = self.input.flags;
        let atom = match c {
            '*' | '+' | '?' | '{' => return self.quantifier(c),
            '(' => return self.open_group(),
            '|' => {
                self.can_repeat = false;
                self.out.pattern.push(c);
                return Ok(());
            }
            ')' => {
                self.input.flags = self.outer_flags.pop().ok_or(Rejected::Invalid)?;
                ")".to_owned()
            }
            '[' => self.input.class()?,
            '\\' => self.escape()?,
            '.' if flags.dot_all => "(?s:.)".to_owned(),
            '.' if flags.unix_lines => r"[^\n]".to_owned(),
            '.' => format!("[^{LINE_END}]"),
            '^' | '$' if flags.multiline => self.line_anchor(c),
            '^' => r"\A".to_owned(),
            '$' => self.end_anchor(),
            _ => literal(u32::from(c), flags),
        };
        self.out.pattern.push_str(&atom);
        self.can_repeat = true;
        Ok(())
    }

    fn quantifier(&mut self, c: char) -> Result<()> {
        if !std::mem::take(&mut self.can_repeat) {
            return Err(Rejected::Invalid);
        }
        self.out.pattern.push(c);
        if c == '{' {
            let bounds = self.input.until('}')?;
            let (least, most) = bounds.split_once(',').unwrap_or((bounds, ""));
            let is_number = |text: &str| !text.starts_with('+') && text.parse::<u32>().is_ok();
            if !is_number(least) || !(most.is_empty() || is_number(most)) {
                return Err(Rejected::Invalid);
            }
            self.out.pattern.extend([bounds, "}"]);
        }
        if self.input.take("?") {
            self.out.pattern.push('?');
        } else if self.input.take("+") {
            self.out.pattern.push('+');
            self.out.needs_backtracking = true;
        }
        Ok(())
    }

    fn open_group(&mut self) -> Result<()> {
        self.can_repeat = false;
        let outer = self.input.flags;
        let backtracking = ["?=", "?!", "?<=", "?<!", "?>"];
        let kind = if let Some(kind) = backtracking.into_iter().find(|it| self.input.take(it)) {
            self.out.needs_backtracking = true;
            kind
        } else if self.input.take("?<") {
            self.out.groups += 1;
            let name = self.input.until('>')?;
            let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic())
                && name.chars().all(|c| c.is_ascii_alphanumeric());
            if !is_name || self.names.insert(name, self.out.groups).is_some() {
                return Err(Rejected::Invalid);
            }
            ""
        } else if !self.input.take("?") {
            self.out.groups += 1;
            ""
        } else if self.set_flags()? {
            "?:"
        } else {
            return Ok(());
        };
        if self.outer_flags.len() == DEPTH {
            return Err(Rejected::Unsupported(
                "its groups are nested more than 60 levels deep",
            ));
        }
        self.outer_flags.push(outer);
        self.out.pattern.extend(["(", kind]);
        Ok(())
    }

    /// Reads `i-s:` or `i-s)`; returns whether a group follows.
    fn set_flags(&mut self) -> Result<bool> {
        let mut on = true;
        loop {
            let letter = self.input.character()?;
            let flags = &mut self.input.flags;
            match letter {
                ':' | ')' => return Ok(letter == ':'),
                '-' => on = false,
                'i' => flags.ignore_case = on,
                'u' => flags.unicode_case = on,
                'U' => (flags.unicode_classes, flags.unicode_case) = (on, on),
                'x' => flags.comments = on,
                'm' => flags.multiline = on,
                's' => flags.dot_all = on,
                'd' => flags.unix_lines = on,
                _ => return Err(Rejected::Invalid),
            }
        }
    }

    fn line_anchor(&self, anchor: char) -> String {
        match (self.engine, anchor) {
            _ if self.input.flags.unix_lines => format!("(?m:{anchor})"),
            (Engine::Linear, _) => format!("(?mR:{anchor})"),
            (Engine::Backtracking, '^') => r"(?:(?m:^)|(?<=\r)(?!\n))".to_owned(),
            (Engine::Backtracking, _) => r"(?:\z|(?=\r)|(?<!\r)(?=\n))".to_owned(),
        }
    }

    fn end_anchor(&mut self) -> String {
        self.out.has_end_anchor = true;
        match self.engine {
            Engine::Linear => r"\z".to_owned(),
            Engine::Backtracking if self.input.flags.unix_lines => r"(?=\n?\z)".to_owned(),
            Engine::Backtracking => {
                format!(r"(?=(?:\r\n|[{LINE_END}])?\z)(?:(?!\n)|(?<!\r))")
            }
        }
    }

    fn escape(&mut self) -> Result<String> {
        let letter = self.input.character()?;
        Ok(match letter {
            'A' | 'z' | 'b' | 'B' => format!("\\{letter}"),
            'Z' => self.end_anchor(),
            'R' => format!(r"(?:\r\n|[{LINE_END}\x{{B}}\x{{C}}])"),
            'G' | 'X' | 'N' => return Err(Rejected::Unsupported(r"it uses \G, \X or \N")),
            'k' if self.input.take("<") => {
                let group = self.names.get(self.input.until('>')?);
                let group = *group.ok_or(Rejected::Invalid)?;
                self.backreference(group)
            }
            '1'..='9' => {
                // Further digits belong to the number as long as such a group exists.
                let mut group = letter as usize - '0' as usize;
                while let Some(digit) = self.input.peek().and_then(|c| c.to_digit(10))
                    && group * 10 + digit as usize <= self.out.groups
                {
                    group = group * 10 + digit as usize;
                    self.input.character()?;
                }
                self.backreference(group)
            }
            _ => self.input.escaped_atom(letter)?,
        })
    }

    fn backreference(&mut self, group: usize) -> String {
        self.out.needs_backtracking = true;
        let flag = if self.input.flags.ignore_case {
            "i"
        } else {
            ""
        };
        format!("(?{flag}:\\{group})")
    }
}
