//! Numbers without rounding. Adding and subtracting them gives the same result in any order.

use num_bigint::{BigInt, Sign};
use weir_dataflow::Result;

use crate::codec::{Reader, broken, put_bytes, put_signed};

/// The squares of DOUBLE values have smaller exponents.
const MAX_EXPONENT: i64 = 1 << 13;

/// An integer times a power of two. It allocates only beyond 128 bits, or with an infinity or NaN.
#[derive(Debug, Clone, Default)]
pub struct Exact {
    small: i128,
    exponent: i32,
    rare: Option<Box<Rare>>,
}

#[derive(Debug, Clone)]
struct Rare {
    /// Replaces `small`.
    large: BigInt,
    specials: Specials,
}

/// How often a sum contains infinity, negative infinity and NaN.
type Specials = [i64; 3];

impl From<i128> for Exact {
    fn from(small: i128) -> Self {
        Self {
            small,
            ..Self::default()
        }
    }
}

impl From<BigInt> for Exact {
    fn from(value: BigInt) -> Self {
        Self::new(value, 0, Specials::default())
    }
}

impl From<f64> for Exact {
    fn from(value: f64) -> Self {
        if !value.is_finite() {
            return Self::special(value, 1);
        }
        let (biased, fraction) = ((value.to_bits() >> 52) & 0x7ff, value.to_bits() % (1 << 52));
        let mantissa = i128::from(fraction | (u64::from(biased > 0) << 52));
        let zeros = mantissa.trailing_zeros().min(52);
        Self {
            small: if value < 0.0 { -mantissa } else { mantissa } >> zeros,
            exponent: biased.max(1) as i32 - 1075 + zeros as i32,
            rare: None,
        }
    }
}

impl Exact {
    fn new(value: BigInt, exponent: i32, specials: Specials) -> Self {
        let (large, exponent) = match value.trailing_zeros() {
            Some(zeros) => (value >> zeros, exponent + zeros as i32),
            None => (value, 0),
        };
        let (small, rare) = match i128::try_from(&large) {
            Ok(small) if specials == Specials::default() => (small, None),
            _ => (0, Some(Box::new(Rare { large, specials }))),
        };
        Self {
            small,
            exponent,
            rare,
        }
    }

    fn special(value: f64, count: i64) -> Self {
        let is = [value > 0.0, value < 0.0, value.is_nan()];
        Self::new(BigInt::ZERO, 0, is.map(|is| i64::from(is) * count))
    }

    /// A sum that was kept as a DOUBLE. If that is not finite, the other values are lost, so no retraction makes it finite again.
    pub fn of_rounded(sum: f64) -> Self {
        if sum.is_finite() {
            sum.into()
        } else {
            Self::special(sum, 1 << 40)
        }
    }

    fn mantissa(&self) -> BigInt {
        let rare = self.rare.as_ref();
        rare.map_or_else(|| self.small.into(), |rare| rare.large.clone())
    }

    fn specials(&self) -> Specials {
        let rare = self.rare.as_ref();
        rare.map_or_else(Specials::default, |rare| rare.specials)
    }

    pub fn is_finite(&self) -> bool {
        self.specials() == Specials::default()
    }

    pub fn is_negative(&self) -> bool {
        self.mantissa().sign() == Sign::Minus
    }

    /// Adds `other`, or subtracts it for a weight of -1.
    #[inline]
    pub fn add(&mut self, other: &Self, weight: i8) {
        match self.small_sum(other, weight) {
            Some(sum) => (self.small, self.exponent) = sum,
            None => *self = self.large_sum(other, weight),
        }
    }

    #[inline]
    fn small_sum(&self, other: &Self, weight: i8) -> Option<(i128, i32)> {
        if self.rare.is_some() || other.rare.is_some() {
            return None;
        }
        let added = other.small.checked_mul(weight.into())?;
        match (self.small, added) {
            (_, 0) => return Some((self.small, self.exponent)),
            (0, _) => return Some((added, other.exponent)),
            _ => {}
        }
        let exponent = self.exponent.min(other.exponent);
        let aligned = |value: i128, own: i32| {
            let by = own.abs_diff(exponent);
            (by < value.unsigned_abs().leading_zeros()).then(|| value << by)
        };
        let sum = aligned(self.small, self.exponent)?.checked_add(aligned(added, other.exponent)?);
        Some((sum?, exponent))
    }

    fn large_sum(&self, other: &Self, weight: i8) -> Self {
        let exponent = self.exponent.min(other.exponent);
        let aligned = |number: &Self| number.mantissa() << number.exponent.abs_diff(exponent);
        let (ours, theirs) = (self.specials(), other.specials());
        let specials = std::array::from_fn(|kind| ours[kind] + theirs[kind] * i64::from(weight));
        Self::new(aligned(self) + aligned(other) * weight, exponent, specials)
    }

    /// NaN if a factor is not finite.
    pub fn times(&self, other: &Self) -> Self {
        let exponent = self.exponent + other.exponent;
        match (&self.rare, &other.rare, self.small.checked_mul(other.small)) {
            (None, None, Some(0)) => Self::default(),
            (None, None, Some(small)) => Self {
                small,
                exponent,
                rare: None,
            },
            _ if !self.is_finite() || !other.is_finite() => f64::NAN.into(),
            _ => Self::new(self.mantissa() * other.mantissa(), exponent, [0; 3]),
        }
    }

    /// The nearest integer to the finite part.
    pub fn to_integer(&self) -> BigInt {
        let by = self.exponent.unsigned_abs();
        if self.exponent >= 0 {
            self.mantissa() << by
        } else {
            divide_half_up(self.mantissa(), &(BigInt::from(1) << by))
        }
    }

    /// The nearest DOUBLE.
    pub fn to_f64(&self) -> f64 {
        match self.rare {
            None => scaled(self.small as f64, self.exponent),
            Some(_) => self.divided(&1.into()),
        }
    }

    /// The nearest DOUBLE to the quotient. `divisor` is positive.
    pub fn divided(&self, divisor: &BigInt) -> f64 {
        let (digits, exponent) = self.quotient(divisor);
        scaled(digits, exponent)
    }

    /// The square root of [`Self::divided`], even if that exceeds a DOUBLE.
    pub fn root_of_divided(&self, divisor: &BigInt) -> f64 {
        let (digits, exponent) = self.quotient(divisor);
        let root = scaled(digits, exponent.rem_euclid(2)).sqrt();
        scaled(root, exponent.div_euclid(2))
    }

    /// The quotient as a DOUBLE times a power of two.
    fn quotient(&self, divisor: &BigInt) -> (f64, i32) {
        match self.specials() {
            [0, 0, 0] => {}
            [_, 0, 0] => return (f64::INFINITY, 0),
            [0, _, 0] => return (f64::NEG_INFINITY, 0),
            _ => return (f64::NAN, 0),
        }
        // The quotient gets about 80 bits. The last one tells whether there are more, which decides a tie.
        let dividend = self.mantissa();
        let by = 80 + divisor.bits() as i32 - dividend.bits() as i32;
        let (dividend, divisor) = (dividend << by.max(0), divisor << (-by).max(0));
        let digits = i128::try_from(&dividend / &divisor).unwrap_or_default();
        let has_more = dividend % divisor != BigInt::ZERO;
        let digits = (digits.abs() | i128::from(has_more)) * digits.signum();
        (digits as f64, self.exponent - by)
    }

    /// Whether [`Self::to_f64`] loses nothing.
    pub fn is_double(&self) -> bool {
        let nearest = self.to_f64();
        nearest.is_finite() && matches!(self.small_sum(&nearest.into(), -1), Some((0, _)))
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        put_signed(self.exponent.into(), out);
        out.push(self.rare.is_some().into());
        let Some(rare) = &self.rare else {
            return out.extend_from_slice(&self.small.to_le_bytes());
        };
        put_bytes(&rare.large.to_signed_bytes_le(), out);
        for count in rare.specials {
            put_signed(count, out);
        }
    }

    pub fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        let exponent = match reader.signed()? {
            exponent if (-MAX_EXPONENT..MAX_EXPONENT).contains(&exponent) => exponent as i32,
            _ => return Err(broken()),
        };
        if reader.byte()? == 0 {
            let small = i128::from_le_bytes(reader.array()?);
            return Ok(Self {
                exponent,
                ..small.into()
            });
        }
        let large = BigInt::from_signed_bytes_le(reader.bytes()?);
        let specials = [reader.signed()?, reader.signed()?, reader.signed()?];
        Ok(Self::new(large, exponent, specials))
    }
}

/// `value` times two to the `exponent`.
fn scaled(value: f64, exponent: i32) -> f64 {
    let power = |exponent: i32| f64::from_bits(((1023 + exponent) as u64) << 52);
    let exponent = exponent.clamp(-2000, 2000);
    value * power(exponent / 2) * power(exponent - exponent / 2)
}

/// Halves are rounded away from zero. `divisor` is positive.
pub fn divide_half_up(dividend: BigInt, divisor: &BigInt) -> BigInt {
    let half = BigInt::from_biguint(dividend.sign(), divisor.magnitude() >> 1);
    (dividend + half) / divisor
}

pub fn power_of_ten(exponent: i32) -> BigInt {
    BigInt::from(10).pow(exponent.max(0).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sum(added: &[f64], retracted: &[f64]) -> f64 {
        let mut sum = Exact::default();
        for (values, weight) in [(added, 1), (retracted, -1)] {
            for value in values {
                sum.add(&(*value).into(), weight);
                let mut bytes = Vec::new();
                sum.encode(&mut bytes);
                sum = Exact::decode(&mut Reader(&bytes)).unwrap();
            }
        }
        sum.to_f64()
    }

    #[test]
    fn a_sum_is_rounded_once() {
        assert_eq!(sum(&[1e20, 1.0], &[1e20]), 1.0);
        assert_eq!(sum(&[0.1; 10], &[]), 1.0);
        assert_eq!(sum(&[f64::MAX, f64::MAX, 5e-324], &[f64::MAX; 2]), 5e-324);
        let above_a_tie = [1.0, f64::EPSILON / 2.0, 1e-300];
        assert_eq!(sum(&above_a_tie, &[]), 1.0 + f64::EPSILON);
    }

    #[test]
    fn infinities_and_nan_are_counted() {
        let (infinity, nan) = (f64::INFINITY, f64::NAN);
        assert_eq!(sum(&[infinity, infinity, 1.0], &[infinity]), infinity);
        assert!(sum(&[infinity, -infinity], &[]).is_nan());
        assert_eq!(sum(&[infinity, -infinity], &[infinity]), -infinity);
        assert_eq!(sum(&[nan, 2.5, infinity], &[infinity, -nan]), 2.5);
    }

    proptest! {
        #[test]
        fn two_values_add_as_doubles_do(bits: [u64; 2], others: Vec<u64>, near: i8) {
            let [a, b] = bits.map(f64::from_bits);
            let others: Vec<f64> = others.into_iter().map(f64::from_bits).collect();
            for b in [b, a * f64::from(near) / 3.0] {
                let found = sum(&[&others[..], &[a, b]].concat(), &others);
                prop_assert!(found == a + b || (found.is_nan() && (a + b).is_nan()));
            }
        }
    }
}
