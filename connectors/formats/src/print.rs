//! Values to texts, as Java writes them.

use std::io::Write as _;
use std::sync::LazyLock;

use arrow::datatypes::TimeUnit;
use base64::Engine as _;
use base64::engine::Simd;
use base64::engine::general_purpose::PAD;
use weir_dataflow::uuids;

static BASE64: LazyLock<Simd> = LazyLock::new(|| Simd::standard(PAD));

/// The last `N` digits, with zeros in front.
fn digits<const N: usize>(mut value: u32) -> [u8; N] {
    let mut digits = [0; N];
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (value % 10) as u8;
        value /= 10;
    }
    digits
}

/// With padding.
pub(crate) fn base64(out: &mut Vec<u8>, bytes: &[u8]) {
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    // It fails only without enough room.
    let _ = BASE64.encode_slice(bytes, &mut out[start..]);
}

/// Appends the canonical text.
pub fn uuid(out: &mut Vec<u8>, value: uuids::Value) {
    // Writing to a vector cannot fail.
    let _ = write!(out, "{}", uuids::text(value));
}

/// A whole number.
pub fn integer(out: &mut Vec<u8>, value: impl itoa::Integer) {
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
}

/// ISO_LOCAL_DATE of days since 1970.
pub fn date(out: &mut Vec<u8>, days: i64) {
    let (year, month, day) = weir_common::calendar::civil(days);
    if year < 0 {
        out.push(b'-');
    } else if year > 9999 {
        out.push(b'+');
    }
    match year.unsigned_abs() {
        year @ ..=9999 => out.extend(digits::<4>(year as u32)),
        year => integer(out, year),
    }
    let ([m1, m2], [d1, d2]) = (digits(month), digits(day));
    out.extend([b'-', m1, m2, b'-', d1, d2]);
}

/// `HH:mm:ss` and the fraction without zeros at its end.
pub fn time(out: &mut Vec<u8>, second_of_day: u32, nanos: u32) {
    let parts = [
        second_of_day / 3600,
        second_of_day / 60 % 60,
        second_of_day % 60,
    ];
    let [[h1, h2], [m1, m2], [s1, s2]] = parts.map(digits::<2>);
    out.extend([h1, h2, b':', m1, m2, b':', s1, s2]);
    if nanos > 0 {
        out.push(b'.');
        out.extend(digits::<9>(nanos));
        while out.last() == Some(&b'0') {
            out.pop();
        }
    }
}

/// Seconds since 1970 and nanoseconds of a timestamp in `unit`.
fn seconds_and_nanos(value: i64, unit: TimeUnit) -> (i64, u32) {
    let per_second: i64 = match unit {
        TimeUnit::Second => 1,
        TimeUnit::Millisecond => 1000,
        TimeUnit::Microsecond => 1_000_000,
        TimeUnit::Nanosecond => 1_000_000_000,
    };
    let nanos = value.rem_euclid(per_second) * (1_000_000_000 / per_second);
    (value.div_euclid(per_second), nanos as u32)
}

/// Date, separator and time; a `Z` at the end if `zoned`.
pub fn timestamp(out: &mut Vec<u8>, value: i64, unit: TimeUnit, separator: u8, zoned: bool) {
    let (seconds, nanos) = seconds_and_nanos(value, unit);
    date(out, seconds.div_euclid(86_400));
    out.push(separator);
    time(out, seconds.rem_euclid(86_400) as u32, nanos);
    if zoned {
        out.push(b'Z');
    }
}

/// `LocalTime.toString`: without seconds if they are 0 (unless `seconds`), fraction in groups of three digits. `value` is since midnight.
pub fn java_time(out: &mut Vec<u8>, value: i64, unit: TimeUnit, seconds: bool) {
    let (second_of_day, nanos) = seconds_and_nanos(value, unit);
    let second_of_day = second_of_day.rem_euclid(86_400) as u32;
    let start = out.len();
    time(out, second_of_day, 0);
    if nanos > 0 {
        out.push(b'.');
        let fraction = out.len();
        out.extend(digits::<9>(nanos));
        let length = match nanos {
            _ if nanos % 1_000_000 == 0 => 3,
            _ if nanos % 1000 == 0 => 6,
            _ => 9,
        };
        out.truncate(fraction + length);
    } else if second_of_day.is_multiple_of(60) && !seconds {
        out.truncate(start + 5);
    }
}

/// `LocalDateTime.toString`, or `Instant.toString` if `zoned`.
pub fn java_timestamp(out: &mut Vec<u8>, value: i64, unit: TimeUnit, zoned: bool) {
    let (seconds, _) = seconds_and_nanos(value, unit);
    date(out, seconds.div_euclid(86_400));
    out.push(b'T');
    java_time(out, value, unit, zoned);
    if zoned {
        out.push(b'Z');
    }
}

/// `Double.toString`
pub fn double(out: &mut Vec<u8>, value: f64) {
    floating(out, value);
}

/// `Float.toString`
pub fn float(out: &mut Vec<u8>, value: f32) {
    floating(out, value);
}

/// Takes ryu's shortest digits and sets point and exponent where Java does: plain from 10^-3 up to 10^7, else with an exponent.
fn floating(out: &mut Vec<u8>, value: impl ryu::Float + Into<f64>) {
    let (wide, mut buffer): (f64, _) = (value.into(), ryu::Buffer::new());
    if !wide.is_finite() {
        non_finite(out, wide.is_nan(), wide < 0.0);
    } else if wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        out.extend_from_slice(buffer.format_finite(value).as_bytes());
    } else {
        scientific(out, buffer.format_finite(value));
    }
}

fn non_finite(out: &mut Vec<u8>, is_nan: bool, is_negative: bool) {
    out.extend_from_slice(match (is_nan, is_negative) {
        (true, _) => b"NaN",
        (_, true) => b"-Infinity",
        _ => b"Infinity",
    });
}

/// Ryu writes some of these numbers without an exponent.
fn scientific(out: &mut Vec<u8>, shortest: &str) {
    let (mantissa, exponent) = match shortest.split_once('e') {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().unwrap_or(0)),
        None => (shortest, 0),
    };
    let point = mantissa.find('.').unwrap_or(mantissa.len());
    let significant = mantissa.trim_start_matches(['-', '0', '.']);
    let first = mantissa.len() - significant.len();
    if mantissa.starts_with('-') {
        out.push(b'-');
    }
    let mut digits = significant
        .trim_end_matches(['0', '.'])
        .bytes()
        .filter(u8::is_ascii_digit);
    out.extend([
        digits.next().unwrap_or(b'0'),
        b'.',
        digits.next().unwrap_or(b'0'),
    ]);
    out.extend(digits);
    out.push(b'E');
    let shift = point as i32 - first as i32 - i32::from(first < point);
    integer(out, exponent + shift);
}

/// `BigDecimal.toPlainString`
pub fn decimal_plain(out: &mut Vec<u8>, unscaled: i128, scale: i8) {
    if unscaled < 0 {
        out.push(b'-');
    }
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(unscaled.unsigned_abs()).as_bytes();
    let scale = scale.max(0) as usize;
    if scale == 0 {
        out.extend_from_slice(digits);
    } else if digits.len() > scale {
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        out.extend_from_slice(whole);
        out.push(b'.');
        out.extend_from_slice(fraction);
    } else {
        out.extend_from_slice(b"0.");
        out.extend(std::iter::repeat_n(b'0', scale - digits.len()));
        out.extend_from_slice(digits);
    }
}

/// `BigDecimal.stripTrailingZeros().toString()`: 100.00 is `1E+2`, 0.000000027 is `2.7E-8`.
pub(crate) fn decimal_stripped(out: &mut Vec<u8>, unscaled: i128, scale: i8) {
    let (mut unscaled, mut scale) = (unscaled, i32::from(scale));
    if unscaled == 0 {
        out.push(b'0');
        return;
    }
    while unscaled % 10 == 0 {
        unscaled /= 10;
        scale -= 1;
    }
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(unscaled.unsigned_abs()).as_bytes();
    let exponent = digits.len() as i32 - 1 - scale;
    if scale >= 0 && exponent >= -6 {
        decimal_plain(out, unscaled, scale as i8);
        return;
    }
    if unscaled < 0 {
        out.push(b'-');
    }
    let (first, rest) = digits.split_at(1);
    out.extend_from_slice(first);
    if !rest.is_empty() {
        out.push(b'.');
        out.extend_from_slice(rest);
    }
    out.push(b'E');
    if exponent > 0 {
        out.push(b'+');
    }
    integer(out, exponent);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
        let mut out = Vec::new();
        write(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn doubles_are_javas() {
        let cases = [
            (0.0, "0.0"),
            (-0.0, "-0.0"),
            (1.0, "1.0"),
            (-1.5, "-1.5"),
            (100.0, "100.0"),
            (9_999_999.0, "9999999.0"),
            (10_000_000.0, "1.0E7"),
            (12_345_678.9, "1.23456789E7"),
            (0.001, "0.001"),
            (0.000_999, "9.99E-4"),
            (1e21, "1.0E21"),
            (-1.5e15, "-1.5E15"),
            (-0.000_01, "-1.0E-5"),
            (-1.25e-7, "-1.25E-7"),
            (1.0e-300, "1.0E-300"),
            (0.1 + 0.2, "0.30000000000000004"),
            (f64::NAN, "NaN"),
            (f64::NEG_INFINITY, "-Infinity"),
        ];
        for (value, expected) in cases {
            assert_eq!(text(|out| double(out, value)), expected);
        }
        assert_eq!(text(|out| float(out, 3.4e38)), "3.4E38");
        assert_eq!(text(|out| float(out, 0.1)), "0.1");
        assert_eq!(text(|out| float(out, 0.001)), "0.001");
    }

    #[test]
    fn decimals_are_big_decimals() {
        let cases = [
            (1_041_476, 3, "1041.476", "1041.476"),
            (10_000, 2, "100.00", "1E+2"),
            (150, 2, "1.50", "1.5"),
            (27, 9, "0.000000027", "2.7E-8"),
            (-5, 2, "-0.05", "-0.05"),
            (1, 6, "0.000001", "0.000001"),
            (0, 3, "0.000", "0"),
            (-1200, 0, "-1200", "-1.2E+3"),
        ];
        for (unscaled, scale, plain, stripped) in cases {
            assert_eq!(text(|out| decimal_plain(out, unscaled, scale)), plain);
            assert_eq!(text(|out| decimal_stripped(out, unscaled, scale)), stripped);
        }
    }

    #[test]
    fn timestamps_drop_the_zeros_of_the_fraction() {
        let ms = |value| text(|out| timestamp(out, value, TimeUnit::Millisecond, b' ', false));
        assert_eq!(ms(1_774_982_401_300), "2026-03-31 18:40:01.3");
        assert_eq!(ms(0), "1970-01-01 00:00:00");
        assert_eq!(ms(-1), "1969-12-31 23:59:59.999");
        assert_eq!(ms(253_402_300_800_000), "+10000-01-01 00:00:00");
        let nanos = text(|out| timestamp(out, 1_000_000_001, TimeUnit::Nanosecond, b'T', true));
        assert_eq!(nanos, "1970-01-01T00:00:01.000000001Z");
        assert_eq!(text(|out| date(out, -719_893)), "-0001-01-01");
    }
}
