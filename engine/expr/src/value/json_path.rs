//! JSON paths as Flink's library reads them: `$.a['b'][0, 1][2:5].*..c[?(@.d > 1)].length()`, with `lax` or `strict` in front.

use std::borrow::Cow;

use weir_common::limits::VALUE_BYTES;

use super::json;
use super::json_document::Document;
use super::json_filter::Filter;
use super::json_function::PathFunction;
use super::json_index::Indexed;

/// A path may read this many bytes, plus [`PASSES`] times the text. Only steps that multiply each
/// other's results, such as `..*..*`, come near it.
const WORK_BYTES: usize = 16 << 20;
const PASSES: usize = 32;
/// The most results of a step.
const RESULTS: usize = 4_000_000;
const PATH_BYTES: usize = 1 << 20;

/// A step of a path.
#[derive(Debug, Clone)]
enum Step {
    Keys(Vec<String>),
    Indexes(Vec<i64>),
    Slice(Option<i64>, Option<i64>),
    /// `[*]` and `.*`
    All,
    /// `..`: the value and everything in it.
    Deep,
    Filter(Filter),
    Function(PathFunction),
}

/// What a path does where there is nothing, or what is no JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// It leads to nothing.
    Lax,
    /// It fails. Also what a path without a mode does.
    Strict,
}

/// Where a path leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Found<'a> {
    /// A value that is not null; of a path that may have several results, their array.
    Value(Cow<'a, str>),
    /// To JSON's null.
    Null,
    /// To an empty array of results.
    NoResults,
    /// To nothing, in a lax way.
    Empty,
    /// To nothing, in a strict way; or the text is malformed.
    Error,
    /// The path takes too much work or has too many results.
    TooMuch,
}

/// Why a text is not a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PathError {
    #[error("it is longer than 1 MiB")]
    TooLong,
    #[error(
        "expected steps such as $.name, $['a name'], $[0], $[*], $..name, $[?(@.n > 1)] or \
         $.list.sum(); see docs/reference/functions.md#json-paths"
    )]
    Syntax,
}

/// A compiled path.
#[derive(Debug, Clone)]
pub(crate) struct Path {
    mode: Mode,
    steps: Vec<Step>,
    /// Each step is one key, or one index from the start of an array.
    is_direct: bool,
}

impl Path {
    pub fn parse(text: &str) -> Result<Self, PathError> {
        if text.len() > PATH_BYTES {
            return Err(PathError::TooLong);
        }
        let (mode, text) = mode(text);
        let steps = steps(text).ok_or(PathError::Syntax)?;
        Ok(Self {
            mode,
            is_direct: steps.iter().all(Step::is_direct),
            steps,
        })
    }

    pub fn is_lax(&self) -> bool {
        self.mode == Mode::Lax
    }

    /// Follows the path through a text.
    pub fn find<'a>(&self, text: &'a str) -> Found<'a> {
        let Some(root) = json::valid(text) else {
            return self.outcome(None);
        };
        let document = Document::new(root).with_work_limit(WORK_BYTES + PASSES * root.len());
        let found = follow(&document, root, &self.steps);
        if document.is_exhausted() {
            return Found::TooMuch;
        }
        // A lax path that can have several results always gives their array.
        let is_empty = found.as_ref().map_or(self.is_lax(), |found| found == "[]");
        let has_function = matches!(self.steps.last(), Some(Step::Function(_)));
        if is_empty && !has_function && !self.steps.iter().all(Step::is_definite) {
            return Found::NoResults;
        }
        self.outcome(found)
    }

    /// The value at the path, unless there is none or several. JSON's null is one.
    pub fn find_one<'a>(&self, text: &'a str) -> Found<'a> {
        let Some(root) = json::valid(text) else {
            return Found::Error;
        };
        let document = Document::new(root).with_work_limit(WORK_BYTES + PASSES * root.len());
        let found = follow_all(&document, root, &self.steps);
        match found.map(|(values, _)| <[_; 1]>::try_from(values)) {
            _ if document.is_exhausted() => Found::TooMuch,
            Some(Ok([value])) => Found::Value(value),
            _ => Found::Error,
        }
    }

    /// Whether [`Self::find_indexed`] can follow the path.
    pub fn is_direct(&self) -> bool {
        self.is_direct
    }

    /// The same as [`Self::find`], for a direct path.
    pub fn find_indexed<'a>(&self, root: Indexed<'_, 'a>) -> Found<'a> {
        let found = self.steps.iter().try_fold(root, |value, step| match step {
            Step::Keys(keys) => value.member(keys.first()?),
            Step::Indexes(indexes) => value.element(usize::try_from(*indexes.first()?).ok()?),
            _ => None,
        });
        self.outcome(found.map(|value| Cow::Borrowed(value.text())))
    }

    fn outcome<'a>(&self, found: Option<Cow<'a, str>>) -> Found<'a> {
        match found {
            Some(value) if value == "null" => Found::Null,
            Some(value) => Found::Value(value),
            _ if self.mode == Mode::Lax => Found::Empty,
            _ => Found::Error,
        }
    }
}

fn mode(text: &str) -> (Mode, &str) {
    let trimmed = text.trim_start();
    for (word, mode) in [("lax", Mode::Lax), ("strict", Mode::Strict)] {
        if let Some((start, rest)) = trimmed.split_at_checked(word.len())
            && start.eq_ignore_ascii_case(word)
            && rest.starts_with(char::is_whitespace)
        {
            return (mode, rest.trim_start());
        }
    }
    (Mode::Strict, text)
}

/// The steps behind `$`; a path without it begins there, too.
fn steps(text: &str) -> Option<Vec<Step>> {
    let text = text.trim();
    match text.strip_prefix(['$', '@']) {
        Some(rest) => steps_behind(rest),
        None if text.is_empty() => None,
        None => steps_behind(&format!(".{text}")),
    }
}

/// `.a[0]`, as it stands behind `$` or `@`.
pub(super) fn steps_of_filter(text: &str) -> Option<Steps> {
    // Filters do not nest, which bounds the recursion.
    let mut questions = text.split('?').skip(1);
    if questions.any(|rest| rest.trim_start().starts_with('(')) {
        return None;
    }
    steps_behind(text).map(Steps)
}

/// The steps of a path inside of a filter.
#[derive(Debug, Clone)]
pub(super) struct Steps(Vec<Step>);

impl Steps {
    /// The value that they lead to from `value`.
    pub(super) fn find<'a>(&self, document: &Document<'_>, value: &'a str) -> Option<Cow<'a, str>> {
        follow(document, value, &self.0)
    }
}

fn steps_behind(mut rest: &str) -> Option<Vec<Step>> {
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let (step, behind) = if let Some(behind) = rest.strip_prefix("..") {
            steps.push(Step::Deep);
            match behind.strip_prefix('[') {
                Some(inner) => bracket(inner)?,
                None => name(behind)?,
            }
        } else {
            match rest.strip_prefix(".[").or_else(|| rest.strip_prefix('[')) {
                Some(inner) => bracket(inner)?,
                None => name(rest.strip_prefix('.')?)?,
            }
        };
        steps.push(step);
        rest = behind;
    }
    Some(steps)
}

fn name(text: &str) -> Option<(Step, &str)> {
    let end = text.find(['.', '[']).unwrap_or(text.len());
    let (name, rest) = text.split_at(end);
    match name {
        "" => None,
        "*" => Some((Step::All, rest)),
        _ if name.contains([' ', '(', ')']) => {
            Some((Step::Function(PathFunction::parse(name)?), rest))
        }
        _ => Some((Step::Keys(vec![name.to_owned()]), rest)),
    }
}

fn bracket(text: &str) -> Option<(Step, &str)> {
    let text = text.trim_start();
    if text.starts_with(['\'', '"']) {
        return keys(text);
    }
    if let Some(inner) = text.strip_prefix('?') {
        let (filter, rest) = Filter::parse(inner)?;
        return Some((Step::Filter(filter), rest.trim_start().strip_prefix(']')?));
    }
    let (inner, rest) = text.split_once(']')?;
    let inner = inner.trim();
    if inner == "*" {
        return Some((Step::All, rest));
    }
    let number = |text: &str| text.trim().parse::<i64>().ok();
    if let Some((from, to)) = inner.split_once(':') {
        let bound = |text: &str| match text.trim() {
            "" => Some(None),
            digits => number(digits).map(Some),
        };
        return Some((Step::Slice(bound(from)?, bound(to)?), rest));
    }
    let indexes: Option<Vec<i64>> = inner.split(',').map(number).collect();
    Some((Step::Indexes(indexes?), rest))
}

/// `'a', 'b']`
fn keys(mut text: &str) -> Option<(Step, &str)> {
    let mut keys = Vec::new();
    loop {
        let quote = text.chars().next().filter(|c| matches!(c, '\'' | '"'))?;
        let (key, rest) = text[1..].split_once(quote)?;
        keys.push(key.to_owned());
        let rest = rest.trim_start();
        if let Some(behind) = rest.strip_prefix(']') {
            return Some((Step::Keys(keys), behind));
        }
        text = rest.strip_prefix(',')?.trim_start();
    }
}

impl Step {
    fn is_direct(&self) -> bool {
        match self {
            Self::Keys(keys) => keys.len() == 1,
            Self::Indexes(indexes) => matches!(indexes[..], [index] if index >= 0),
            _ => false,
        }
    }

    /// Has at most one result.
    fn is_definite(&self) -> bool {
        match self {
            Self::Keys(_) | Self::Function(_) => true,
            Self::Indexes(indexes) => indexes.len() == 1,
            Self::Slice(..) | Self::All | Self::Deep | Self::Filter(_) => false,
        }
    }
}

/// The result of a path that has only one, or else the array of the results.
fn follow<'a>(document: &Document<'_>, root: &'a str, steps: &[Step]) -> Option<Cow<'a, str>> {
    let (mut found, definite) = follow_all(document, root, steps)?;
    if definite {
        return found.pop();
    }
    array(document, &found)
}

/// The results, and whether there can be only one. `None` if a step that has to lead somewhere does not, or a function cannot use an element.
fn follow_all<'a>(
    document: &Document<'_>,
    root: &'a str,
    steps: &[Step],
) -> Option<(Vec<Cow<'a, str>>, bool)> {
    let mut found = vec![Cow::Borrowed(root)];
    let mut definite = true;
    for step in steps {
        // In `$.items[*].price.sum()`, the function takes all results as one array.
        if let Step::Function(function) = step
            && !definite
            && !found.iter().any(|value| function.accepts(value))
            && !(found.is_empty() && *function == PathFunction::Length)
        {
            found = vec![array(document, &found)?];
            definite = true;
        }
        if let Step::Function(function) = step
            && found.iter().any(|value| function.refuses(document, value))
        {
            return None;
        }
        definite &= step.is_definite();
        let mut next = Results {
            document,
            values: Vec::with_capacity(found.len()),
        };
        for value in &found {
            document.spend(1);
            match value {
                _ if document.is_exhausted() => return None,
                Cow::Borrowed(value) => next.advance(value, step),
                Cow::Owned(value) => {
                    let values = Vec::new();
                    let mut parts = Results { document, values };
                    parts.advance(value, step);
                    let parts = parts.values.into_iter();
                    next.extend(parts.map(|part| Cow::Owned(part.into_owned())));
                }
            }
        }
        found = next.values;
        if found.is_empty() && definite {
            return None;
        }
    }
    Some((found, definite))
}

fn array<'a>(document: &Document<'_>, found: &[Cow<'_, str>]) -> Option<Cow<'a, str>> {
    let bytes = found.iter().map(|part| part.len() + 1).sum();
    document.spend(if bytes > VALUE_BYTES {
        usize::MAX
    } else {
        bytes
    });
    (!document.is_exhausted()).then(|| Cow::Owned(format!("[{}]", found.join(","))))
}

/// The results of one step.
struct Results<'d, 'a> {
    document: &'d Document<'d>,
    values: Vec<Cow<'a, str>>,
}

impl<'a> Results<'_, 'a> {
    fn extend(&mut self, values: impl IntoIterator<Item = Cow<'a, str>>) {
        for value in values {
            if self.values.len() == RESULTS {
                return self.document.spend(usize::MAX);
            }
            // A copy counts for more than reading does, because it stays in memory.
            if let Cow::Owned(copy) = &value {
                self.document.spend(copy.len() * PASSES / 4);
            }
            if self.document.is_exhausted() {
                return;
            }
            self.values.push(value);
        }
    }

    fn advance(&mut self, value: &'a str, step: &Step) {
        let document = self.document;
        let (object, array) = (value.starts_with('{'), value.starts_with('['));
        let elements = || document.elements(value).map(Cow::Borrowed);
        match step {
            Step::Keys(keys) if object => self.extend(of_keys(document, value, keys)),
            Step::All if object => {
                let members = document.members(value);
                self.extend(members.map(|(_, value)| Cow::Borrowed(value)));
            }
            Step::All if array => self.extend(elements()),
            Step::Indexes(indexes) if array => {
                document.spend(indexes.len());
                let count = elements().count() as i64;
                let place = |index: &i64| if *index < 0 { count + index } else { *index };
                let places = indexes.iter().map(place);
                self.extend(places.filter_map(|place| elements().nth(place.try_into().ok()?)));
            }
            Step::Slice(from, to) if array => {
                let count = elements().count() as i64;
                let bound = |at: i64| if at < 0 { (count + at).max(0) } else { at };
                let from = usize::try_from(from.map_or(0, bound)).unwrap_or(0);
                let to = usize::try_from(to.map_or(count, bound)).unwrap_or(0);
                self.extend(elements().take(to).skip(from));
            }
            Step::Deep => self.deep(value),
            Step::Filter(filter) if array => {
                self.extend(elements().filter(|element| filter.holds(document, element)));
            }
            Step::Filter(filter) if object && filter.holds(document, value) => {
                self.extend([Cow::Borrowed(value)]);
            }
            Step::Function(function) => self.extend(function.apply(document, value)),
            _ => {}
        }
    }

    /// The recursion is as deep as the text, which [`json::valid`] has limited.
    fn deep(&mut self, value: &'a str) {
        let document = self.document;
        self.extend([Cow::Borrowed(value)]);
        if value.starts_with('{') {
            for (_, member) in document.members(value) {
                self.deep(member);
            }
        } else if value.starts_with('[') {
            for element in document.elements(value) {
                self.deep(element);
            }
        }
    }
}

/// One key gives its value, several the object of those that are there.
fn of_keys<'a>(document: &Document<'_>, object: &'a str, keys: &[String]) -> Option<Cow<'a, str>> {
    let value_of = |wanted: &String| {
        let members = document.members(object);
        let of_key = members.filter(|(key, _)| json::unquote(key).as_deref() == Some(wanted));
        of_key.last().map(|(_, value)| value)
    };
    if let [key] = keys {
        return value_of(key).map(Cow::Borrowed);
    }
    let parts = keys.iter().filter_map(|key| {
        let value = value_of(key)?;
        document.spend(value.len() * PASSES / 4);
        Some(format!("{}:{value}", json::quote(key)))
    });
    let parts: Vec<String> = parts.collect();
    Some(Cow::Owned(format!("{{{}}}", parts.join(","))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, json: &str) -> Option<String> {
        match Path::parse(path).unwrap().find(json) {
            Found::Value(value) => Some(value.into_owned()),
            _ => None,
        }
    }

    #[test]
    fn follows_paths() {
        let json = r#"{"a": {"b": [1, {"c": "x,y"}, [2, 3]]}, "d.e": true, "s": "q\"]"}"#;
        for (path, expected) in [
            ("$.a.b[0]", Some("1")),
            ("lax $.a.b[1].c", Some("\"x,y\"")),
            ("$.a.b[2][*]", Some("[2,3]")),
            ("$.a.b[0, 2]", Some("[1,[2, 3]]")),
            ("$.a.b[1:]", Some("[{\"c\": \"x,y\"},[2, 3]]")),
            ("$.a.b[:-2]", Some("[1]")),
            ("$..c", Some("[\"x,y\"]")),
            ("$.a.b[?(@.c == 'x,y')].c", Some("[\"x,y\"]")),
            ("$.a.b.length()", Some("3")),
            ("$['d.e']", Some("true")),
            ("$.['d.e']", Some("true")),
            ("$.a.[\"b\"][0]", Some("1")),
            ("a.b[0]", Some("1")),
            ("lax ['d.e']", Some("true")),
            (" $.a.b[0] ", Some("1")),
            ("$['d.e', 'zz']", Some("{\"d.e\":true}")),
            ("$.s", Some(r#""q\"]""#)),
            ("$.a.b[-1]", Some("[2, 3]")),
            ("$.none[*]", None),
            ("$.a.b[9]", None),
            ("$", Some(json)),
        ] {
            assert_eq!(found(path, json).as_deref(), expected, "{path}");
        }
    }

    #[test]
    fn malformed_paths_are_refused() {
        for path in [
            "",
            "$.",
            "$.a b",
            "$[",
            "$[x]",
            "$..",
            "$.a.total()",
            "$[?(@ =~ /(/)]",
        ] {
            assert_eq!(Path::parse(path).unwrap_err(), PathError::Syntax, "{path}");
        }
    }

    #[test]
    fn the_mode_says_what_nothing_is() {
        for (path, json, expected) in [
            ("$.b", "{\"a\": 1}", Found::Error),
            ("strict $.b", "{\"a\": 1}", Found::Error),
            ("LAX $.b", "{\"a\": 1}", Found::Empty),
            ("lax $.a", "{\"a\": null}", Found::Null),
            ("$.a", "{\"a\": null}", Found::Null),
            ("lax $.a", "no json", Found::Empty),
            ("lax a.b", "{}", Found::Empty),
            ("a.b", "{}", Found::Error),
            ("$.a", "{\"a\": 1} and more", Found::Error),
            ("$[?(@ > 1)]", "[1]", Found::NoResults),
            ("lax $.a[*]", "{}", Found::NoResults),
            ("$.a", "{\"a\": []}", Found::Value("[]".into())),
        ] {
            assert_eq!(
                Path::parse(path).unwrap().find(json),
                expected,
                "{path} in {json}"
            );
        }
    }
}
