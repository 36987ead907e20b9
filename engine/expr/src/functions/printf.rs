//! PRINTF: values put into a text by Java's format specifiers.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion_common::{Result, exec_datafusion_err, plan_err};
use weir_dataflow::types::LogicalType;

use super::call::{Call, put, try_texts};
use super::function::Function;
use super::params::{Argument, Param, Returns};
use super::parsed::Parsed;
use crate::cast::{OnError, cast_array};
use crate::coerce::types::STRING;
use crate::column::sql_type;
use crate::error::shortened;
use crate::size;
use crate::value::floating;

use LogicalType as T;

pub(super) fn functions() -> Vec<Function> {
    let params: &[Param] = &[Param::Text, Param::Any];
    vec![
        Function::new("PRINTF", params, Returns::Rule(result), printf)
            .gathering()
            .parsing(&[0])
            .optional(1)
            .variadic(),
    ]
}

fn result(arguments: &[Argument]) -> Result<LogicalType> {
    for argument in &arguments[1..] {
        if argument.logical_type == T::Variant {
            return plan_err!("PRINTF cannot format VARIANT; convert it with JSON_STRING");
        }
        if let nested @ (T::Array(_) | T::Map(..) | T::Multiset(_) | T::Row(_)) =
            &argument.logical_type
        {
            return plan_err!("PRINTF cannot format {nested}; CAST it to STRING");
        }
    }
    Ok(STRING)
}

/// A column of values.
enum Values {
    /// With the number of bits of their type.
    Integers(ArrayRef, u32),
    /// As texts.
    Decimals(ArrayRef),
    Floats(ArrayRef),
    Booleans(ArrayRef),
    Texts(ArrayRef),
    Nulls,
}

/// One of them.
enum Value {
    Null,
    Integer(i64, u32),
    Decimal(String),
    Float(f64),
    Boolean(bool),
    Text(String),
}

impl Values {
    fn new(array: &ArrayRef) -> Result<Self> {
        Ok(match array.data_type() {
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => {
                let bytes = array.data_type().primitive_width().unwrap_or(8);
                Self::Integers(cast(array, &DataType::Int64)?, 8 * bytes as u32)
            }
            DataType::Float32 | DataType::Float64 => Self::Floats(cast(array, &DataType::Float64)?),
            DataType::Boolean => Self::Booleans(array.clone()),
            DataType::Null => Self::Nulls,
            other => {
                let texts = cast_array(array, &sql_type(other)?, &STRING, OnError::Fail);
                let texts = texts.map_err(|error| exec_datafusion_err!("PRINTF: {error}"))?;
                if other.is_numeric() {
                    Self::Decimals(texts)
                } else {
                    Self::Texts(texts)
                }
            }
        })
    }

    /// A value of the type, with which a format can be checked.
    fn sample(&self) -> Value {
        match self {
            Self::Integers(_, bits) => Value::Integer(1, *bits),
            Self::Decimals(_) => Value::Decimal("1".to_owned()),
            Self::Floats(_) => Value::Float(1.0),
            Self::Booleans(_) => Value::Boolean(true),
            Self::Texts(_) => Value::Text(String::new()),
            Self::Nulls => Value::Null,
        }
    }

    fn get(&self, row: usize) -> Value {
        match self {
            Self::Integers(array, _)
            | Self::Decimals(array)
            | Self::Floats(array)
            | Self::Booleans(array)
            | Self::Texts(array)
                if array.is_null(row) =>
            {
                Value::Null
            }
            Self::Integers(array, bits) => {
                Value::Integer(array.as_primitive::<Int64Type>().value(row), *bits)
            }
            Self::Decimals(array) => Value::Decimal(array.as_string::<i32>().value(row).to_owned()),
            Self::Floats(array) => Value::Float(array.as_primitive::<Float64Type>().value(row)),
            Self::Booleans(array) => Value::Boolean(array.as_boolean().value(row)),
            Self::Texts(array) => Value::Text(array.as_string::<i32>().value(row).to_owned()),
            Self::Nulls => Value::Null,
        }
    }
}

fn printf(call: &Call) -> Result<ArrayRef> {
    let format = call.text(0)?;
    let values = call.each(1, |call, index| Values::new(&call.array(index)?))?;
    let apply = |format: &str, values: &[Value]| {
        formatted(format, values).unwrap_or_else(|| {
            Err(exec_datafusion_err!(
                "the format '{}' does not fit its values; use %s for any value, %d for an integer, \
                 %f for another number, and %% for a percent sign",
                shortened(format)
            ))
        })
    };
    let samples: Vec<Value> = values.iter().map(Values::sample).collect();
    let formats = Parsed::new(format.constant, |row| {
        let format = format.get(row)?;
        Some(apply(format, &samples).map(|_| format))
    })?;
    try_texts(call.rows, |row, out| {
        let values: Vec<Value> = values.iter().map(|values| values.get(row)).collect();
        formats.with(row, |format| {
            Some(apply(format, &values).map(|text| put(out, &text)))
        })
    })
}

/// `None` if a specifier is none, or has no value or one that does not fit.
fn formatted(format: &str, values: &[Value]) -> Option<Result<String>> {
    let mut out = String::with_capacity(format.len() + 16);
    let mut rest = format;
    let mut next = 0;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        let (specifier, behind) = Specifier::parse(&rest[at + 1..])?;
        rest = behind;
        if let Err(error) = size::check(out.len() + specifier.least_length()) {
            return Some(Err(error));
        }
        match specifier.conversion {
            '%' => out.push_str(&specifier.padded("%".to_owned())?),
            'n' => out.push('\n'),
            _ => {
                next += usize::from(specifier.index.is_none());
                let index = specifier.index.unwrap_or(next).checked_sub(1)?;
                out.push_str(&specifier.write(values.get(index)?)?);
            }
        }
    }
    out.push_str(rest);
    Some(Ok(out))
}

/// `%[index$][flags][width][.precision]conversion`
struct Specifier {
    index: Option<usize>,
    flags: String,
    width: usize,
    precision: Option<usize>,
    conversion: char,
}

/// All later digits of a DOUBLE's fraction are zeros.
const EXACT_DIGITS: usize = 1100;

impl Specifier {
    fn parse(text: &str) -> Option<(Self, &str)> {
        fn number(text: &str) -> (Option<usize>, &str) {
            let end = text.bytes().take_while(u8::is_ascii_digit).count();
            let (digits, rest) = text.split_at(end);
            // What Java cannot parse stays in front, where it is no valid conversion.
            match digits.parse::<i32>() {
                Ok(number) => (Some(number as usize), rest),
                Err(_) => (None, text),
            }
        }
        let (index, text) = match number(text) {
            (Some(index), rest) if rest.starts_with('$') => (Some(index), &rest[1..]),
            _ => (None, text),
        };
        let behind = text.trim_start_matches(['-', '#', '+', ' ', '0', ',', '(']);
        let flags = text[..text.len() - behind.len()].to_owned();
        let (width, text) = number(behind);
        let (precision, text) = match text.strip_prefix('.') {
            Some(rest) => {
                let (precision, rest) = number(rest);
                (Some(precision?), rest)
            }
            None => (None, text),
        };
        let conversion = text.chars().next()?;
        let specifier = Self {
            index,
            flags,
            width: width.unwrap_or(0),
            precision,
            conversion,
        };
        Some((specifier, &text[conversion.len_utf8()..]))
    }

    fn least_length(&self) -> usize {
        match self.conversion.to_ascii_lowercase() {
            'f' | 'e' => self.width.max(self.precision.unwrap_or(0)),
            _ => self.width,
        }
    }

    /// The digits of a fraction to compute, and the zeros that follow them.
    fn fraction(&self) -> (usize, String) {
        let wanted = self.precision.unwrap_or(6);
        let computed = wanted.min(EXACT_DIGITS);
        (computed, "0".repeat(wanted - computed))
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    /// `-` needs a width.
    fn padded(&self, text: String) -> Option<String> {
        if self.has('-') && self.width == 0 {
            return None;
        }
        let missing = self.width.saturating_sub(text.chars().count());
        let blanks = " ".repeat(missing);
        Some(if self.has('-') {
            text + &blanks
        } else {
            blanks + &text
        })
    }

    fn write(&self, value: &Value) -> Option<String> {
        let lower = self.conversion.to_ascii_lowercase();
        let text = match (lower, value) {
            ('b', Value::Boolean(value)) => self.cut(value.to_string()),
            ('b', value) => self.cut((!matches!(value, Value::Null)).to_string()),
            ('s' | 'd' | 'x' | 'o' | 'f' | 'e' | 'g' | 'c', Value::Null) => {
                self.cut("null".to_owned())
            }
            ('s', Value::Integer(value, _)) => self.cut(value.to_string()),
            ('s', Value::Float(value)) => {
                let mut text = String::new();
                floating::write_f64(&mut text, *value);
                self.cut(text)
            }
            ('s', Value::Boolean(value)) => self.cut(value.to_string()),
            ('s', Value::Text(value) | Value::Decimal(value)) => self.cut(value.clone()),
            ('c', Value::Integer(value, _)) => {
                char::from_u32(u32::try_from(*value).ok()?)?.to_string()
            }
            ('d', Value::Integer(value, _)) => {
                return self.number(value.unsigned_abs().to_string(), *value < 0);
            }
            ('x' | 'o', Value::Integer(value, bits)) => {
                return self.bits(value.cast_unsigned() & (u64::MAX >> (64 - bits)));
            }
            ('f' | 'e', Value::Float(value)) if !value.is_finite() => {
                let mut text = String::new();
                floating::write_f64(&mut text, *value);
                text
            }
            ('f', Value::Float(value)) => return self.fixed(&value.to_string()),
            ('f', Value::Decimal(value)) => return self.fixed(value),
            ('e', Value::Decimal(value)) => return self.write(&Value::Float(value.parse().ok()?)),
            ('e', Value::Float(value)) => {
                let (computed, zeros) = self.fraction();
                let plain = format!("{:.*e}", computed, value.abs());
                let (digits, exponent) = plain.split_once('e')?;
                let exponent: i32 = exponent.parse().ok()?;
                let sign = if exponent < 0 { '-' } else { '+' };
                let digits = format!("{digits}{zeros}e{sign}{:02}", exponent.abs());
                return self.number(digits, value.is_sign_negative());
            }
            _ => return None,
        };
        self.finished(text)
    }

    /// Pads the text, and gives it the conversion's case.
    fn finished(&self, text: String) -> Option<String> {
        let text = self.padded(text)?;
        Some(if self.conversion.is_ascii_uppercase() {
            text.to_uppercase()
        } else {
            text
        })
    }

    /// The precision of a text is its greatest length.
    fn cut(&self, text: String) -> String {
        match self.precision {
            Some(most) => text.chars().take(most).collect(),
            None => text,
        }
    }

    /// Digits with the sign, grouping and zeros that the flags want.
    fn number(&self, digits: String, negative: bool) -> Option<String> {
        if self.has('-') && self.has('0') || self.has('+') && self.has(' ') {
            return None;
        }
        let digits = if self.has(',') {
            grouped(&digits)
        } else {
            digits
        };
        let (before, behind) = match negative {
            true if self.has('(') => ("(", ")"),
            true => ("-", ""),
            false if self.has('+') => ("+", ""),
            false if self.has(' ') => (" ", ""),
            false => ("", ""),
        };
        let used = before.len() + digits.len() + behind.len();
        self.finished(format!("{before}{}{digits}{behind}", self.zeros(used)))
    }

    /// A number in decimal digits, rounded half up to the precision.
    fn fixed(&self, text: &str) -> Option<String> {
        let unsigned = text.trim_start_matches('-');
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let precision = self.precision.unwrap_or(6);
        let kept = fraction
            .chars()
            .chain(std::iter::repeat('0'))
            .take(precision);
        let mut digits: String = whole.chars().chain(kept).collect();
        if fraction.as_bytes().get(precision) >= Some(&b'5') {
            let nines = digits.len() - digits.trim_end_matches('9').len();
            digits.truncate(digits.len() - nines);
            let last = digits.pop().unwrap_or('0');
            digits.push(char::from(last as u8 + 1));
            digits.push_str(&"0".repeat(nines));
        }
        if precision > 0 {
            digits.insert(digits.len() - precision, '.');
        }
        self.number(digits, text.starts_with('-'))
    }

    /// The bits of an integer in hexadecimal or octal digits.
    fn bits(&self, value: u64) -> Option<String> {
        let text = if self.conversion.eq_ignore_ascii_case(&'x') {
            format!("{value:x}")
        } else {
            format!("{value:o}")
        };
        let prefix = match (self.has('#'), self.conversion.to_ascii_lowercase()) {
            (true, 'x') => "0x",
            (true, _) => "0",
            (false, _) => "",
        };
        let zeros = self.zeros(prefix.len() + text.len());
        self.finished(format!("{prefix}{zeros}{text}"))
    }

    /// What the flag 0 adds to a number of this length.
    fn zeros(&self, length: usize) -> String {
        let width = if self.has('0') { self.width } else { 0 };
        "0".repeat(width.saturating_sub(length))
    }
}

/// "1234567.8" as "1,234,567.8"
fn grouped(digits: &str) -> String {
    let end = digits.find(['.', 'e']).unwrap_or(digits.len());
    let (whole, rest) = digits.split_at(end);
    let mut out = String::with_capacity(digits.len() + whole.len() / 3);
    for (index, digit) in whole.chars().enumerate() {
        if index > 0 && (whole.len() - index) % 3 == 0 {
            out.push(',');
        }
        out.push(digit);
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::coerce::types::STRING;
    use crate::testing::*;

    #[test]
    fn specifiers() {
        check(vec![
            (
                "PRINTF",
                args!["%05d|%-5s|%x", 42, "ab", 255],
                "00042|ab   |ff",
            ),
            ("PRINTF", args!["%s %s", "a"], "ERROR"),
            ("PRINTF", args!["%d", "a"], "ERROR"),
            ("PRINTF", args!["%s", null(STRING)], "null"),
            ("PRINTF", args![null(STRING), 1], "NULL"),
            ("PRINTF", args!["%s", date("2020-01-01")], "2020-01-01"),
            ("PRINTF", args!["%,d %+d", 1234567, 5], "1,234,567 +5"),
            (
                "PRINTF",
                args!["%f %.1f %e", 1.5, 2.26, 1234.5],
                "1.500000 2.3 1.234500e+03",
            ),
            ("PRINTF", args!["%2$s %1$s", "a", "b"], "b a"),
            ("PRINTF", args!["100%%"], "100%"),
            (
                "PRINTF",
                args!["%S %b %B", "a", true, null(T::Int)],
                "A true FALSE",
            ),
            ("PRINTF", args!["%d", dec("1.5", 3, 1)], "ERROR"),
            ("PRINTF", args!["%q", 1], "ERROR"),
            ("PRINTF", args!["%", 1], "ERROR"),
            ("PRINTF", args!["%x", -1], "ffffffff"),
            ("PRINTF", args!["%x", -1i64], "ffffffffffffffff"),
            ("PRINTF", args!["%.2f", dec("-99.995", 5, 3)], "-100.00"),
            ("PRINTF", args!["%.0f %.1f", 2.5, f64::NAN], "3 NaN"),
        ]);
    }
}
