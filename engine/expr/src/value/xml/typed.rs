//! The values of elements with `xsi:type`. A VARIANT holds only JSON's types, so times and bytes become the strings that Flink prints for them.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{Datelike as _, NaiveDate, NaiveTime, TimeDelta, Timelike as _};

use crate::value::json::quote;

const DECIMAL_DIGITS: usize = 38;

/// Returns `None` if the type is unknown, or the text is not in its lexical form of XML Schema.
pub(super) fn json(type_name: &str, text: &str) -> Option<String> {
    match type_name.trim_ascii().rsplit(':').next()? {
        "string" => Some(quote(text)),
        "boolean" => boolean(text).map(|value| value.to_string()),
        "byte" => integer::<i8>(text),
        "short" => integer::<i16>(text),
        "int" => integer::<i32>(text),
        "long" => integer::<i64>(text),
        "integer" if !text.contains('.') => decimal(text),
        "decimal" => decimal(text),
        "float" => {
            let value = text.parse::<f32>().ok()?;
            value.is_finite().then(|| format!("{value:e}"))
        }
        "double" => {
            let value = text.parse::<f64>().ok()?;
            value.is_finite().then(|| format!("{value:e}"))
        }
        "date" => date(text).map(|_| quote(text)),
        "time" => time(text).map(|time| quote(&time_text(time, 6))),
        "dateTime" => date_time(text).map(|text| quote(&text)),
        "base64Binary" => {
            let characters: String = text.split_ascii_whitespace().collect();
            STANDARD.decode(&characters).ok()?;
            Some(quote(&characters))
        }
        _ => None,
    }
}

pub(super) fn boolean(text: &str) -> Option<bool> {
    match text {
        "true" | "1" => Some(true),
        "false" | "0" => Some(false),
        _ => None,
    }
}

fn integer<N: FromStr + ToString>(text: &str) -> Option<String> {
    text.parse::<N>().ok().map(|value| value.to_string())
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn decimal(text: &str) -> Option<String> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    is_digits(&format!("{whole}{fraction}")).then_some(())?;
    let whole = whole.trim_start_matches('0');
    (whole.len() + fraction.len() <= DECIMAL_DIGITS).then_some(())?;
    let sign = if text.starts_with('-') { "-" } else { "" };
    let point = if fraction.is_empty() { "" } else { "." };
    Some(format!("{sign}{whole:0>1}{point}{fraction}"))
}

/// Reads numbers with exactly these counts of digits.
fn numbers<const N: usize>(text: &str, separator: char, widths: [usize; N]) -> Option<[u32; N]> {
    let mut parts = text.split(separator);
    let mut numbers = [0; N];
    for (number, width) in numbers.iter_mut().zip(widths) {
        let part = parts
            .next()
            .filter(|part| part.len() == width && is_digits(part))?;
        *number = part.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

fn date(text: &str) -> Option<NaiveDate> {
    let [year, month, day] = numbers(text.trim_prefix("-"), '-', [4, 2, 2])?;
    let sign = if text.starts_with('-') { -1 } else { 1 };
    NaiveDate::from_ymd_opt(sign * year as i32, month, day)
}

fn time(text: &str) -> Option<NaiveTime> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let [hour, minute, second] = numbers(whole, ':', [2, 2, 2])?;
    is_digits(fraction).then_some(())?;
    let nanos = format!("{fraction:0<9.9}").parse().ok()?;
    NaiveTime::from_hms_nano_opt(hour, minute, second, nanos)
}

/// Cuts the fraction to `digits`, and leaves out its trailing zeros.
fn time_text(time: NaiveTime, digits: usize) -> String {
    let nanos = format!("{:09}", time.nanosecond());
    let fraction = nanos[..digits].trim_end_matches('0');
    let point = if fraction.is_empty() { "" } else { "." };
    format!("{}{point}{fraction}", time.format("%H:%M:%S"))
}

fn offset(text: &str) -> Option<TimeDelta> {
    if text.is_empty() || text == "Z" {
        return Some(TimeDelta::zero());
    }
    let [hours, minutes] = numbers(text.strip_prefix(['+', '-'])?, ':', [2, 2])?;
    let total = i64::from(hours * 60 + minutes);
    let sign = if text.starts_with('-') { -1 } else { 1 };
    (minutes < 60 && total <= 14 * 60).then(|| TimeDelta::minutes(sign * total))
}

/// A time with an offset is given in UTC.
fn date_time(text: &str) -> Option<String> {
    let (day, rest) = text.split_once('T')?;
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let moment = date(day)?
        .and_time(time(clock)?)
        .checked_sub_signed(offset(zone)?)?;
    let has_nanos = moment.and_utc().timestamp_nanos_opt().is_some();
    let clock = time_text(moment.time(), if has_nanos { 9 } else { 6 });
    let suffix = if zone.is_empty() { "" } else { "Z" };
    (moment.year() <= 9999).then(|| format!("{}T{clock}{suffix}", moment.date()))
}
