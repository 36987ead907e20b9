//! Writes zero-padded numbers, several times faster than `write!` does.

use std::fmt::Write;

/// "00" to "99".
const PAIRS: &str = "0001020304050607080910111213141516171819202122232425262728293031323334353637383940414243444546474849\
                     5051525354555657585960616263646566676869707172737475767778798081828384858687888990919293949596979899";

/// The same as `write!(out, "{value:0width$}")`.
#[inline]
pub(super) fn write(out: &mut impl Write, value: i64, width: usize) {
    match (width, value) {
        (2, 0..100) => pair(out, value),
        (3, 0..1000) => {
            let _ = out.write_char(char::from(b'0' + (value / 100) as u8));
            pair(out, value % 100);
        }
        (4, 0..10_000) => {
            pair(out, value / 100);
            pair(out, value % 100);
        }
        _ => any(out, value, width),
    }
}

#[inline]
fn pair(out: &mut impl Write, value: i64) {
    let start = 2 * value as usize;
    let _ = out.write_str(&PAIRS[start..start + 2]);
}

fn any(out: &mut impl Write, value: i64, width: usize) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(value.unsigned_abs());
    if value < 0 {
        let _ = out.write_char('-');
    }
    for _ in digits.len() + usize::from(value < 0)..width {
        let _ = out.write_char('0');
    }
    let _ = out.write_str(digits);
}

#[cfg(test)]
mod tests {
    #[test]
    fn agrees_with_the_standard_formatter() {
        for value in (-1100..11_000).chain([i64::MIN, i64::MAX]) {
            for width in [0, 1, 2, 3, 4, 5, 21] {
                let mut out = String::new();
                super::write(&mut out, value, width);
                assert_eq!(out, format!("{value:0width$}"));
            }
        }
    }
}
