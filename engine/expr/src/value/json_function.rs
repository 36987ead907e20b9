//! Functions in JSON paths: `$.prices.sum()`.

use std::borrow::Cow;

use super::floating;
use super::json;
use super::json_document::Document;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PathFunction {
    Length,
    Keys,
    Concat,
    /// Counts from the end if it is negative.
    Element(i64),
    Sum,
    Min,
    Max,
    Average,
    Deviation,
}

impl PathFunction {
    pub fn parse(text: &str) -> Option<Self> {
        Some(match text.strip_suffix(')')?.split_once('(')? {
            ("length" | "size", "") => Self::Length,
            ("keys", "") => Self::Keys,
            ("concat", "") => Self::Concat,
            ("first", "") => Self::Element(0),
            ("last", "") => Self::Element(-1),
            ("index", index) => Self::Element(index.trim().parse().ok()?),
            ("sum", "") => Self::Sum,
            ("min", "") => Self::Min,
            ("max", "") => Self::Max,
            ("avg", "") => Self::Average,
            ("stddev", "") => Self::Deviation,
            _ => return None,
        })
    }

    /// Whether it has a result for the value itself. Otherwise it can have one for an array of such values.
    pub fn accepts(self, value: &str) -> bool {
        value.starts_with('[')
            || (value.starts_with('{') && matches!(self, Self::Length | Self::Keys))
    }

    /// The result as JSON.
    pub fn apply<'a>(self, document: &Document<'_>, value: &'a str) -> Option<Cow<'a, str>> {
        self.accepts(value).then_some(())?;
        let is_object = value.starts_with('{');
        let elements = || document.elements(value);
        Some(Cow::Owned(match self {
            Self::Length if is_object => document.members(value).count().to_string(),
            Self::Length => elements().count().to_string(),
            Self::Keys if is_object => {
                let keys: Vec<&str> = document.members(value).map(|(key, _)| key).collect();
                format!("[{}]", keys.join(","))
            }
            Self::Keys => return None,
            Self::Concat => json::quote(&elements().filter_map(json::unquote).collect::<String>()),
            Self::Element(index) => {
                let start = if index < 0 {
                    elements().count() as i64
                } else {
                    0
                };
                return elements()
                    .nth((start + index).try_into().ok()?)
                    .map(Cow::Borrowed);
            }
            _ => {
                let numbers: Vec<f64> = elements()
                    .filter_map(|element| element.parse().ok())
                    .collect();
                let mut text = String::new();
                floating::write_f64(
                    &mut text,
                    self.aggregate(&numbers)
                        .filter(|result| result.is_finite())?,
                );
                text
            }
        }))
    }

    fn aggregate(self, numbers: &[f64]) -> Option<f64> {
        let all = || numbers.iter().copied();
        let sum = all().reduce(|sum, number| sum + number)?;
        let count = numbers.len() as f64;
        match self {
            Self::Min => all().reduce(f64::min),
            Self::Max => all().reduce(f64::max),
            Self::Average => Some(sum / count),
            Self::Deviation => {
                let squares = all().map(|number| (number - sum / count).powi(2));
                Some((squares.sum::<f64>() / count).sqrt())
            }
            _ => Some(sum),
        }
    }
}
