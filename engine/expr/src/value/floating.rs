//! FLOAT and DOUBLE as texts, as Java's `Double.toString` has them.

use std::fmt::{Debug, LowerExp, Write};

/// "1.0", "1.0E10", "NaN": an exponent from 10^7 on and below 10^-3.
pub(crate) fn write_f64(out: &mut impl Write, value: f64) {
    write(out, value);
}

/// As [`write_f64`], with the digits that tell a FLOAT.
pub(crate) fn write_f32(out: &mut impl Write, value: f32) {
    write(out, value);
}

fn write(out: &mut impl Write, value: impl Into<f64> + Copy + Debug + LowerExp) {
    let wide: f64 = value.into();
    let _ = if wide.is_infinite() {
        out.write_str(if wide < 0.0 { "-Infinity" } else { "Infinity" })
    } else if wide.is_nan() || wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        // For these, `Debug` prints the same digits in the same form as Java.
        write!(out, "{value:?}")
    } else {
        let shortest = format!("{value:e}");
        let (mantissa, exponent) = shortest.split_once('e').unwrap_or((&shortest, "0"));
        let point = if mantissa.contains('.') { "" } else { ".0" };
        write!(out, "{mantissa}{point}E{exponent}")
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_as_java() {
        for (value, expected) in [
            (1.0, "1.0"),
            (-0.5, "-0.5"),
            (123.456, "123.456"),
            (0.001, "0.001"),
            (0.0001, "1.0E-4"),
            (1e7, "1.0E7"),
            (9_999_999.0, "9999999.0"),
            (1.25e10, "1.25E10"),
            (1e-7, "1.0E-7"),
            (f64::NAN, "NaN"),
            (f64::NEG_INFINITY, "-Infinity"),
            (0.0, "0.0"),
            (100.0, "100.0"),
        ] {
            let mut out = String::new();
            write_f64(&mut out, value);
            assert_eq!(out, expected);
        }
        let mut out = String::new();
        write_f32(&mut out, 0.1);
        assert_eq!(out, "0.1");
    }

    #[test]
    fn the_plain_form_has_the_digits_of_the_scientific_one() {
        use rand::{RngExt, SeedableRng};
        let digits = |text: &str| {
            let mantissa = text.split('E').next().unwrap().replace(['-', '.'], "");
            mantissa.trim_matches('0').to_owned()
        };
        let mut random = rand::rngs::SmallRng::seed_from_u64(1);
        for _ in 0..5000 {
            let value = random.random_range(-1.0..1.0) * 10f64.powi(random.random_range(-4..9));
            for value in [value, (value * 100.0).ceil() / 100.0 + 0.25, value.ceil()] {
                let (mut double, mut float) = (String::new(), String::new());
                write_f64(&mut double, value);
                write_f32(&mut float, value as f32);
                assert_eq!(
                    (double.parse(), float.parse()),
                    (Ok(value), Ok(value as f32))
                );
                assert_eq!(digits(&double), digits(&format!("{value:E}")));
                assert_eq!(digits(&float), digits(&format!("{:E}", value as f32)));
            }
        }
    }
}
