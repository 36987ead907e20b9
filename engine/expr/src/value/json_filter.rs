//! Conditions in JSON paths: `(@.price < 10 && @.name)`.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::json;
use super::json_document::Document;
use super::json_path::{Steps, steps_of_filter};
use super::regex::Regex;

/// A condition on the elements of an array.
#[derive(Debug, Clone)]
pub(super) enum Filter {
    Or(Vec<Filter>),
    And(Vec<Filter>),
    Not(Box<Filter>),
    /// The path leads to something.
    Exists(Steps),
    Compare(Operand, Comparison, Operand),
    /// `=~`, with a valid regular expression for the whole value.
    Matches(Operand, String),
}

/// One side of a comparison.
#[derive(Debug, Clone)]
pub(super) enum Operand {
    /// From `@`
    Path(Steps),
    /// From `$`
    Root(Steps),
    /// JSON text
    Literal(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    /// Unlike `Equal`, it never takes a string for a number.
    Same,
    NotSame,
    In,
    NotIn,
    Contains,
    SubsetOf,
    AnyOf,
    NoneOf,
    Size,
    Empty,
}

/// In the order in which they are tried.
const COMPARISONS: [(&str, Comparison); 16] = [
    ("===", Comparison::Same),
    ("!==", Comparison::NotSame),
    ("in", Comparison::In),
    ("nin", Comparison::NotIn),
    ("contains", Comparison::Contains),
    ("subsetof", Comparison::SubsetOf),
    ("anyof", Comparison::AnyOf),
    ("noneof", Comparison::NoneOf),
    ("size", Comparison::Size),
    ("empty", Comparison::Empty),
    ("==", Comparison::Equal),
    ("!=", Comparison::NotEqual),
    ("<=", Comparison::LessOrEqual),
    (">=", Comparison::GreaterOrEqual),
    ("<", Comparison::Less),
    (">", Comparison::Greater),
];

/// What ends a path or a number.
const ENDS: [char; 10] = [' ', '=', '!', '<', '>', ')', ']', ',', '&', '|'];

/// Deepest nesting of parentheses.
const DEPTH: usize = 50;

impl Filter {
    /// Reads `(...)`; what stands behind it is left.
    pub(super) fn parse(text: &str) -> Option<(Self, &str)> {
        let mut reader = Reader {
            rest: text.trim_start(),
            depth: 0,
        };
        if !reader.rest.starts_with('(') {
            return None;
        }
        let filter = reader.part()?;
        Some((filter, reader.rest))
    }

    /// Whether it holds for an element.
    pub(super) fn holds(&self, document: &Document<'_>, element: &str) -> bool {
        document.spend(1);
        if document.is_exhausted() {
            return false;
        }
        match self {
            Self::Or(parts) => parts.iter().any(|part| part.holds(document, element)),
            Self::And(parts) => parts.iter().all(|part| part.holds(document, element)),
            Self::Not(part) => !part.holds(document, element),
            Self::Exists(steps) => steps.find(document, element).is_some(),
            Self::Compare(left, comparison, right) => {
                match (
                    left.value(document, element),
                    right.value(document, element),
                ) {
                    (Some(left), Some(right)) => {
                        document.spend(left.len() + right.len());
                        comparison.holds(document, &left, &right)
                    }
                    // What is not there differs from everything.
                    _ => matches!(
                        comparison,
                        Comparison::NotEqual | Comparison::NotSame | Comparison::NotIn
                    ),
                }
            }
            Self::Matches(operand, pattern) => {
                operand.value(document, element).is_some_and(|value| {
                    let text = json::unquote(&value).unwrap_or(Cow::Borrowed(&value));
                    document.spend(text.len());
                    let found = Regex::cached(pattern).and_then(|regex| regex.is_match(&text));
                    // The only error is too much backtracking.
                    found
                        .inspect_err(|_| document.spend(usize::MAX))
                        .unwrap_or(false)
                        && !value.starts_with(['{', '[', 'n'])
                })
            }
        }
    }
}

impl Operand {
    fn value<'a>(&'a self, document: &Document<'a>, element: &'a str) -> Option<Cow<'a, str>> {
        match self {
            Self::Path(steps) => steps.find(document, element),
            Self::Root(steps) => steps.find(document, document.root()),
            Self::Literal(json) => Some(Cow::Borrowed(json)),
        }
    }
}

impl Comparison {
    fn holds(self, document: &Document<'_>, left: &str, right: &str) -> bool {
        let ordering = || compare(left, right);
        let same = || ordering() == Some(Ordering::Equal);
        let are_arrays = left.starts_with('[') && right.starts_with('[');
        let has = |array: &str, wanted: &str| {
            let equal = |element| {
                document.spend(wanted.len());
                is_equal(element, wanted)
            };
            array.starts_with('[') && document.elements(array).any(equal)
        };
        let shared = || document.elements(left).map(|element| has(right, element));
        let size = || match json::unquote(left) {
            Some(text) => Some(text.chars().count()),
            None => left
                .starts_with('[')
                .then(|| document.elements(left).count()),
        };
        match self {
            Self::Equal => is_equal(left, right),
            Self::NotEqual => !is_equal(left, right),
            Self::Less => ordering() == Some(Ordering::Less),
            Self::LessOrEqual => ordering().is_some_and(Ordering::is_le),
            Self::Greater => ordering() == Some(Ordering::Greater),
            Self::GreaterOrEqual => ordering().is_some_and(Ordering::is_ge),
            Self::Same => same(),
            Self::NotSame => !same(),
            Self::In => has(right, left),
            Self::NotIn => !has(right, left),
            Self::Contains => match json::unquote(left).zip(json::unquote(right)) {
                Some((text, part)) => text.contains(&*part),
                None => has(left, right),
            },
            Self::SubsetOf => are_arrays && shared().all(|is_shared| is_shared),
            Self::AnyOf => are_arrays && shared().any(|is_shared| is_shared),
            Self::NoneOf => are_arrays && !shared().any(|is_shared| is_shared),
            Self::Size => size().is_some_and(|size| right.parse() == Ok(size)),
            Self::Empty => size().is_some_and(|size| right.parse() == Ok(size == 0)),
        }
    }
}

/// As in Flink, a number equals the string of its digits.
fn is_equal(left: &str, right: &str) -> bool {
    let spells = |text: &str, number: &str| {
        json::unquote(text).is_some_and(|text| text == number) && number.parse::<f64>().is_ok()
    };
    compare(left, right) == Some(Ordering::Equal) || spells(left, right) || spells(right, left)
}

/// Of two numbers or two strings; other values are only equal or not.
fn compare(left: &str, right: &str) -> Option<Ordering> {
    if let (Ok(left), Ok(right)) = (left.parse::<i128>(), right.parse::<i128>()) {
        return Some(left.cmp(&right));
    }
    if let (Ok(left), Ok(right)) = (left.parse::<f64>(), right.parse::<f64>()) {
        return left.partial_cmp(&right);
    }
    if let (Some(left), Some(right)) = (json::unquote(left), json::unquote(right)) {
        return Some(left.cmp(&right));
    }
    (json::canonical(left) == json::canonical(right)).then_some(Ordering::Equal)
}

struct Reader<'a> {
    rest: &'a str,
    depth: usize,
}

impl<'a> Reader<'a> {
    fn take(&mut self, token: &str) -> bool {
        match self.rest.trim_start().strip_prefix(token) {
            Some(rest) => {
                self.rest = rest;
                true
            }
            None => false,
        }
    }

    fn any(&mut self) -> Option<Filter> {
        let mut parts = vec![self.all()?];
        while self.take("||") {
            parts.push(self.all()?);
        }
        Some(Filter::Or(parts))
    }

    fn all(&mut self) -> Option<Filter> {
        let mut parts = vec![self.part()?];
        while self.take("&&") {
            parts.push(self.part()?);
        }
        Some(Filter::And(parts))
    }

    fn part(&mut self) -> Option<Filter> {
        self.depth += 1;
        if self.depth > DEPTH {
            return None;
        }
        let part = if self.take("(") {
            let inner = self.any()?;
            self.take(")").then_some(inner)?
        } else if !self.rest.trim_start().starts_with("!=") && self.take("!") {
            Filter::Not(Box::new(self.part()?))
        } else {
            self.comparison()?
        };
        self.depth -= 1;
        Some(part)
    }

    fn comparison(&mut self) -> Option<Filter> {
        let left = self.operand()?;
        if self.take("=~") {
            return Some(Filter::Matches(left, self.pattern()?));
        }
        let found = COMPARISONS.iter().find(|(symbol, _)| self.take(symbol));
        match (found, left) {
            (Some((_, comparison)), left) => {
                Some(Filter::Compare(left, *comparison, self.operand()?))
            }
            (None, Operand::Path(steps)) => Some(Filter::Exists(steps)),
            (None, _) => None,
        }
    }

    /// Reads `/pattern/flags`.
    fn pattern(&mut self) -> Option<String> {
        self.take("/").then_some(())?;
        let mut is_escaped = false;
        let pattern = self.until(|c| {
            let is_end = c == '/' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            is_end
        });
        self.rest = self.rest.strip_prefix('/')?;
        let flags = self.until(|c| !c.is_ascii_alphabetic());
        let whole = format!(r"\A(?{flags}:{pattern})\z");
        (Regex::cached(pattern).is_ok() && Regex::cached(&whole).is_ok()).then_some(whole)
    }

    fn operand(&mut self) -> Option<Operand> {
        if self.take("@") {
            return self.steps().map(Operand::Path);
        }
        if self.take("$") {
            return self.steps().map(Operand::Root);
        }
        if !self.take("[") {
            return self.literal().map(Operand::Literal);
        }
        let mut elements = Vec::new();
        while !self.take("]") {
            (elements.is_empty() || self.take(",")).then_some(())?;
            elements.push(self.literal()?);
        }
        Some(Operand::Literal(format!("[{}]", elements.join(","))))
    }

    fn steps(&mut self) -> Option<Steps> {
        let mut depth = 0usize;
        steps_of_filter(self.until(|c| {
            let is_end = depth == 0 && ENDS.contains(&c);
            match c {
                '(' | '[' => depth += 1,
                ')' | ']' => depth = depth.saturating_sub(1),
                _ => {}
            }
            is_end
        }))
    }

    /// A scalar as JSON.
    fn literal(&mut self) -> Option<String> {
        self.rest = self.rest.trim_start();
        if let Some(quote) = self.rest.chars().next().filter(|c| matches!(c, '\'' | '"')) {
            let (text, behind) = self.rest[1..].split_once(quote)?;
            self.rest = behind;
            return Some(json::quote(text));
        }
        json::valid(self.until(|c| ENDS.contains(&c))).map(str::to_owned)
    }

    fn until(&mut self, stop: impl FnMut(char) -> bool) -> &'a str {
        let end = self.rest.find(stop).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions() {
        let element = r#"{"a": 2, "b": "x", "c": {"d": [1]}}"#;
        for (text, expected) in [
            ("(@.a == 2)", true),
            ("(@.a != 2)", false),
            ("(@.a>1 && @.b == 'x')", true),
            ("(@.a > 5 || @.b == \"y\")", false),
            ("(!(@.a > 5))", true),
            ("(@.c.d[0] <= 1.0)", true),
            ("(@.zz)", false),
            ("(@.zz != 1)", true),
            ("(@.b < 3)", false),
            ("(@.b =~ /X|\\//i)", true),
            ("(@.b =~ /X/)", false),
            ("(@.b in ['y', 'x'] && @.a nin [1, 3])", true),
            (
                "(@.c.d contains 1 && @.c.d size 1 && @.c.d empty false)",
                true,
            ),
            (
                "(@.c.d subsetof [1, 2] && @.c.d anyof [1] && @.c.d noneof [])",
                true,
            ),
            ("(@.c.d.length() == 1 && @.a == $.a)", true),
            ("(@.a == '2' && @.a !== '2')", true),
            ("(9007199254740993 == 9007199254740992)", false),
        ] {
            let (filter, rest) = Filter::parse(text).unwrap();
            let holds = filter.holds(&Document::new(element), element);
            assert_eq!((holds, rest), (expected, ""), "{text}");
        }
        for text in ["@.a == 2", "(@.a ==)", "(1)", "(@.a == 2"] {
            assert!(Filter::parse(text).is_none(), "{text}");
        }
    }
}
