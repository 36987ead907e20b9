//! Values of Flink's types as Java has them: decimals, floating point texts, the calendar. Pure; no Arrow.

pub(crate) mod calendar;
pub(crate) mod chars;
pub(crate) mod decimal;
mod digits;
pub(crate) mod floating;
pub(crate) mod iso;
pub(crate) mod json;
pub(crate) mod json_document;
mod json_filter;
mod json_function;
pub(crate) mod json_index;
pub(crate) mod json_path;
pub(crate) mod pattern;
mod pattern_date;
mod pattern_fixed;
pub(crate) mod pattern_read;
pub(crate) mod pattern_rule;
pub(crate) mod regex;
mod regex_ascii;
mod regex_chars;
pub(crate) mod regex_syntax;
pub(crate) mod xml;
pub(crate) mod zone;
pub(crate) mod zone_names;
