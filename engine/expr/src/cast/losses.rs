//! What a cast can do to a value, judging by the types alone.

use weir_dataflow::types::{LogicalField, LogicalType};

use super::{Excess, decoded, is_bytes};
use crate::coerce::types::{as_decimal, is_exact, is_integer, is_numeric, is_temporal, is_text};

use LogicalType as T;

/// The fields that a cast between nested types converts. Empty for other types.
fn parts<'a>(
    from: &'a LogicalType,
    to: &'a LogicalType,
) -> Vec<(&'a LogicalField, &'a LogicalField)> {
    match (from, to) {
        (T::Array(from), T::Array(to)) | (T::Multiset(from), T::Multiset(to)) => vec![(from, to)],
        (T::Map(from_key, from), T::Map(to_key, to)) => vec![(from_key, to_key), (from, to)],
        (T::Row(from), T::Row(to)) => {
            let pairs = from.iter().zip(to);
            pairs.map(|((_, from), (_, to))| (from, to)).collect()
        }
        _ => Vec::new(),
    }
}

fn any_part(from: &T, to: &T, test: fn(&T, &T) -> bool) -> bool {
    let mut parts = parts(from, to).into_iter();
    parts.any(|(from, to)| test(&from.logical_type, &to.logical_type))
}

/// Whether an explicit cast can cut what an implicit one must keep.
pub(crate) fn can_cut(from: &LogicalType, to: &LogicalType) -> bool {
    match (from, to) {
        (T::Null, _) | (_, T::VarChar(u32::MAX) | T::VarBinary(u32::MAX)) => false,
        (T::Char(own) | T::VarChar(own), T::VarChar(length)) => own > length,
        _ if is_text(to) || is_bytes(to) => true,
        _ if is_text(from) => is_exact(to),
        (T::Float | T::Double | T::Decimal(_, 1..), _) => is_integer(to),
        _ => any_part(from, to, can_cut),
    }
}

/// Whether a cast leaves some string or bytes as they are, because their declared length fits.
pub(crate) fn trusts_length(from: &LogicalType, to: &LogicalType) -> bool {
    match (from, to) {
        (_, T::VarChar(u32::MAX) | T::VarBinary(u32::MAX)) => false,
        (T::Char(own) | T::VarChar(own), T::VarChar(length)) => own <= length,
        _ if is_text(to) || is_bytes(to) => from == to,
        _ => any_part(from, to, trusts_length),
    }
}

/// Whether an ordinary cast can change the outcome of a comparison with a value of `to`.
pub(crate) fn alters_comparison(from: &LogicalType, to: &LogicalType) -> bool {
    match (from, to) {
        (_, T::Time(_) | T::Timestamp(_) | T::TimestampLtz(_)) if is_text(from) => true,
        _ if is_text(from) => is_exact(to),
        (T::Decimal(_, own), T::Decimal(_, scale)) if own > scale => true,
        (T::Float | T::Double, T::Decimal(..)) => true,
        (_, T::Decimal(..)) => is_exact(from) && can_overflow(from, to),
        (
            T::Timestamp(own) | T::TimestampLtz(own),
            T::Timestamp(digits) | T::TimestampLtz(digits),
        )
        | (T::Time(own), T::Time(digits)) => own > digits,
        (T::Timestamp(_) | T::TimestampLtz(_), T::Date) => true,
        _ => any_part(from, to, alters_comparison),
    }
}

/// Whether some value of `from` does not fit `to`. Years with more than five digits are not considered.
pub(super) fn can_fail(from: &LogicalType, to: &LogicalType, excess: Excess) -> bool {
    match (from, to) {
        _ if from == to || *from == T::Null => false,
        _ if excess.compares() && is_numeric(from) => false,
        _ if is_text(to) => decoded(from) != *from,
        _ if is_text(from) => !is_bytes(to),
        (_, T::Timestamp(7..) | T::TimestampLtz(7..)) => is_temporal(from),
        (T::Double, T::Float) | (_, T::Uuid) => true,
        (T::Float | T::Double, _) => is_exact(to),
        _ if is_exact(to) => can_overflow(from, to) || (excess != Excess::Cut && can_cut(from, to)),
        _ => parts(from, to).into_iter().any(|(from, to)| {
            (from.nullable && !to.nullable)
                || can_fail(&from.logical_type, &to.logical_type, excess)
        }),
    }
}

/// `from` is an exact number or BOOLEAN.
fn can_overflow(from: &LogicalType, to: &LogicalType) -> bool {
    let digits = |number: &LogicalType| {
        let (precision, scale) = as_decimal(number).unwrap_or((1, 0));
        (i32::from(precision) - i32::from(scale), scale)
    };
    let ((whole, scale), (room, kept_scale)) = (digits(from), digits(to));
    // An integer type holds only some numbers with its most digits, and rounding can add a digit.
    let needs_spare_digit = if is_integer(to) {
        !is_integer(from)
    } else {
        scale > kept_scale
    };
    whole + i32::from(needs_spare_digit) > room
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::type_text::parse;

    #[test]
    fn only_casts_that_narrow_or_parse_can_fail() {
        for (from, to, expected) in [
            ("BIGINT", "INT", true),
            ("INT", "BIGINT", false),
            ("INT", "DECIMAL(12, 2)", false),
            ("INT", "DECIMAL(11, 2)", true),
            ("DECIMAL(11, 2)", "INT", false),
            ("DECIMAL(10, 0)", "INT", true),
            ("DECIMAL(4, 2)", "DECIMAL(3, 1)", true),
            ("DECIMAL(4, 2)", "DECIMAL(4, 1)", false),
            ("DOUBLE", "BIGINT", true),
            ("DOUBLE", "FLOAT", true),
            ("BIGINT", "FLOAT", false),
            ("BOOLEAN", "TINYINT", false),
            ("STRING", "BOOLEAN", true),
            ("STRING", "VARCHAR(3)", false),
            ("BYTES", "STRING", true),
            ("ARRAY<BYTES>", "STRING", true),
            ("ARRAY<INT>", "STRING", false),
            ("TIMESTAMP(3)", "DATE", false),
            ("DATE", "TIMESTAMP(9)", true),
            ("ARRAY<INT>", "ARRAY<BIGINT>", false),
            ("ARRAY<INT>", "ARRAY<INT NOT NULL>", true),
            ("MAP<INT, DOUBLE>", "MAP<INT, INT>", true),
        ] {
            let found = can_fail(&parse(from).unwrap(), &parse(to).unwrap(), Excess::Cut);
            assert_eq!(found, expected, "{from} to {to}");
        }
        assert!(can_fail(&T::Decimal(3, 1), &T::Int, Excess::Keep));
    }
}
