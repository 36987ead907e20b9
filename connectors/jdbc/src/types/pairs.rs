//! The table of pairs. A pair that is not listed here is refused.

use weir_dataflow::types::LogicalType;
use weir_expr::Zone;

use super::column_type::{ColumnType, Limit};
use super::decode::Decoding;
use super::encode::Encoding;
use super::moment::{self, Digits, Form, MomentRule, Shift, TimeRule};
use super::number::{IntegerForm, IntegerRule, NumberRule, Target};
use super::text::TextRule;
use crate::options::Dialect;

/// Everything that a conversion depends on beside its two types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Context {
    pub dialect: Dialect,
    /// The zone of Weir's TIMESTAMP, DATE and TIME values.
    pub session_zone: Zone,
    /// The zone of the columns without one. It is `None` if the URL refers to a zone that the server does not name.
    pub column_zone: Option<Zone>,
}

/// The purpose of a value that is sent to the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Value,
    /// A part of a sink's key. Different values must stay different.
    Key,
    /// A lookup key. If it does not fit, it matches no row.
    Lookup,
}

/// Why a pair is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    Unlisted,
    /// A value has several spellings, so the pair cannot be a key.
    Spellings,
    /// The server does not compare the values as Weir does, so the pair cannot be a key.
    Incomparable,
    /// A time of day has no date that would select one of the zone's offsets.
    ChangingOffset,
    UnknownServerZone,
}

/// A check of a text that only PostgreSQL can parse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verification {
    /// The column's length or precision must not change the value.
    Unrounded,
    /// The column must return the same text.
    Verbatim,
}

/// Weir's types, grouped by the pairs that they have.
#[derive(Debug, Clone, Copy)]
enum Family<'a> {
    Boolean,
    Integer,
    Float,
    Decimal,
    String,
    Bytes,
    Uuid,
    Date,
    Time,
    Timestamp,
    Instant,
    Array(&'a LogicalType),
    Unsupported,
}

impl<'a> Family<'a> {
    fn of(declared: &'a LogicalType) -> Self {
        use LogicalType as Weir;
        match declared {
            Weir::Boolean => Self::Boolean,
            Weir::TinyInt | Weir::SmallInt | Weir::Int | Weir::BigInt => Self::Integer,
            Weir::Float | Weir::Double => Self::Float,
            Weir::Decimal(..) => Self::Decimal,
            Weir::Char(_) | Weir::VarChar(_) => Self::String,
            Weir::Binary(_) | Weir::VarBinary(_) => Self::Bytes,
            Weir::Uuid => Self::Uuid,
            Weir::Date => Self::Date,
            Weir::Time(_) => Self::Time,
            Weir::Timestamp(_) => Self::Timestamp,
            Weir::TimestampLtz(_) => Self::Instant,
            Weir::Array(element) => Self::Array(&element.logical_type),
            Weir::IntervalYearMonth
            | Weir::IntervalDayTime
            | Weir::Map(..)
            | Weir::Multiset(_)
            | Weir::Row(_)
            | Weir::Variant
            | Weir::Null => Self::Unsupported,
        }
    }
}

/// Whether any pair has the type.
pub(crate) fn is_supported(declared: &LogicalType) -> bool {
    match Family::of(declared) {
        Family::Array(element) => is_supported(element),
        family => !matches!(family, Family::Unsupported),
    }
}

/// Returns how a column's texts become values of the declared type.
pub(crate) fn decoding(
    declared: &LogicalType,
    column: &ColumnType,
    context: &Context,
) -> Result<Decoding, Refusal> {
    use ColumnType as Column;
    use Family::{
        Array, Boolean, Bytes, Date, Decimal, Float, Instant, Integer, String, Time, Timestamp,
    };
    let is_mysql = context.dialect == Dialect::MySql;
    let family = Family::of(declared);
    Ok(match (family, column) {
        (String, Column::Address) => Decoding::Address,
        // MySQL prints an instant without an offset, and a string without one is written in the session's zone.
        (String, Column::Instant(_)) if is_mysql => {
            Decoding::LocalText(Shift::ToLocal(context.session_zone))
        }
        (
            String,
            Column::Float {
                is_single: true, ..
            },
        ) if is_mysql => Decoding::Float {
            is_single: true,
            is_whole: false,
        },
        // MySQL would print the bits as the characters that they encode.
        (String, Column::Bits { .. }) if is_mysql => return Err(Refusal::Unlisted),
        (String, _) => Decoding::Plain,
        (
            Boolean | Integer | Float | Decimal | Date | Time | Timestamp,
            Column::Text { .. } | Column::Enum(_),
        ) => Decoding::Plain,

        (Boolean, Column::Boolean | Column::Integer { .. }) => Decoding::Plain,
        (Boolean, Column::Decimal { .. }) => Decoding::WholeNumber,
        (Integer, Column::Boolean) => Decoding::Flag,
        (
            Integer | Float | Decimal,
            Column::Integer { .. } | Column::Decimal { .. } | Column::Money { .. } | Column::Year,
        ) => Decoding::Plain,
        (Integer | Float | Decimal, Column::Float { is_single, .. }) => {
            let is_whole = matches!(family, Integer);
            // MySQL prints too few digits of a FLOAT, so it is selected as a DOUBLE.
            if is_whole || (*is_single && is_mysql) {
                Decoding::Float {
                    is_single: *is_single,
                    is_whole,
                }
            } else {
                Decoding::Plain
            }
        }
        (Boolean | Integer | Decimal, Column::Bits { .. }) if is_mysql => Decoding::Plain,
        (
            Boolean | Integer | Decimal,
            Column::Bits {
                fixed_length: Some(..=64),
            },
        ) => Decoding::Bits,

        (Family::Uuid, Column::Uuid) => Decoding::Plain,
        (Bytes, Column::Bytes { .. }) => Decoding::Plain,
        (Bytes, Column::Bits { .. }) if is_mysql => Decoding::Plain,

        (Time, Column::Time(_)) => Decoding::Plain,
        (Time, Column::ZonedTime(_)) => Decoding::ZonedTime(session_offset(context)?),
        (Date, Column::Year) => Decoding::Plain,
        (Date | Timestamp | Instant, Column::Date | Column::Local(_) | Column::Instant(_)) => {
            Decoding::Moment(shift(family, column, context)?.reversed())
        }

        (Array(element), Column::Array(stored)) => {
            let element = match Family::of(element) {
                Array(_) => decoding(element, column, context)?,
                Bytes => decoding(element, stored, context).map(|_| Decoding::Hex)?,
                _ => decoding(element, stored, context)?,
            };
            Decoding::Array(Box::new(element))
        }
        _ => return Err(Refusal::Unlisted),
    })
}

/// Returns how values of the declared type become texts that the column stores unchanged.
pub(crate) fn encoding(
    declared: &LogicalType,
    column: &ColumnType,
    role: Role,
    context: &Context,
) -> Result<Encoding, Refusal> {
    use ColumnType as Column;
    use Family::{
        Array, Boolean, Bytes, Date, Decimal, Float, Instant, Integer, String, Time, Timestamp,
    };
    let is_mysql = context.dialect == Dialect::MySql;
    let is_key = role != Role::Value;
    let family = Family::of(declared);
    let number = |target| {
        let rule = NumberRule::new(target, !is_mysql);
        Encoding::Number(NumberRule { is_key, ..rule })
    };
    Ok(match (family, column) {
        // The lookup compares the texts that it finds, so this check only spares the server an error.
        (String, Column::Integer { min, max }) if role == Role::Lookup => {
            Encoding::Text(TextRule::Integer(*min..=*max))
        }
        (String, Column::Uuid) if is_key => Encoding::Text(TextRule::Uuid),
        (
            String,
            Column::Text {
                is_padded: true, ..
            },
        ) if matches!(declared, LogicalType::Char(_)) => Encoding::Text(TextRule::Unpadded),
        // Weir prints MySQL's FLOAT and TIMESTAMP itself, so the server is asked for the value instead of the text.
        (
            String,
            Column::Float {
                is_single: true, ..
            },
        ) if is_mysql && role == Role::Lookup => number(Target::Float {
            is_single: true,
            scale: None,
        }),
        (String, Column::Instant(digits)) if is_mysql && role == Role::Lookup => {
            let form = Form::Timestamp(Digits::new(*digits, false, context.dialect));
            Encoding::LocalText(MomentRule {
                shift: Shift::ToInstant(context.session_zone),
                seconds: moment::range(context.dialect, form),
                has_eras: !is_mysql,
                form,
                is_key: false,
                is_alternative: false,
            })
        }
        (String, _) if role == Role::Lookup => Encoding::Plain,

        // A text column can spell a value in several ways, which no index finds.
        (
            Boolean | Integer | Float | Decimal | Date | Time | Timestamp,
            Column::Text { .. } | Column::Enum(_),
        ) if role == Role::Lookup => return Err(Refusal::Spellings),
        (Boolean, Column::Text { .. }) if is_mysql => integer(0, 1, IntegerForm::Digits),
        (
            Boolean | Integer | Float | Decimal | String | Date | Time | Timestamp,
            Column::Text {
                limit, is_padded, ..
            },
        ) => {
            match (family, limit) {
                (Float, _) if is_key => return Err(Refusal::Spellings),
                (String, None) if !is_padded => Encoding::Plain,
                _ => Encoding::Text(TextRule::Length {
                    limit: *limit,
                    is_padded: *is_padded,
                    // MySQL returns no padding.
                    takes_padding: !is_mysql && !is_key,
                    is_key,
                }),
            }
        }
        (Integer | String, Column::Enum(labels)) => Encoding::Text(TextRule::Label(labels.clone())),
        (String, Column::Set(members)) => Encoding::Text(TextRule::Members {
            members: members.clone(),
            is_ordered: is_key,
        }),
        (String, Column::Address) if is_key => Encoding::Text(TextRule::Address),
        (String, Column::Json) if is_mysql => Encoding::Text(TextRule::JsonNumbers),
        (String, Column::Uuid | Column::Address | Column::Json | Column::Other) => Encoding::Plain,
        (String, Column::Array(_) | Column::ZonedTime(_) | Column::Bits { .. }) if !is_mysql => {
            Encoding::Plain
        }

        // A value of these types has too many spellings to demand a certain one.
        (
            String,
            Column::Boolean
            | Column::Decimal { .. }
            | Column::Money { .. }
            | Column::Float { .. }
            | Column::Instant(_),
        ) if is_key => return Err(Refusal::Spellings),
        (Boolean, Column::Boolean) => Encoding::Plain,
        (String, Column::Boolean) => Encoding::Text(TextRule::Boolean),
        (Integer, Column::Boolean) | (Boolean, Column::Integer { .. } | Column::Decimal { .. }) => {
            integer(0, 1, IntegerForm::Digits)
        }
        (Integer | Float | Decimal | String, Column::Integer { min, max }) => {
            integer(*min, *max, IntegerForm::Digits)
        }
        (Integer | Float | Decimal | String, Column::Year) => integer(0, 2155, IntegerForm::Year),
        (
            Boolean | Integer | Decimal,
            Column::Bits {
                fixed_length: Some(length @ ..=64),
            },
        ) => {
            let form = if is_mysql {
                IntegerForm::Digits
            } else {
                IntegerForm::Bits(*length as usize)
            };
            integer(0, (1 << length) - 1, form)
        }
        (Integer | Float | Decimal | String, Column::Decimal { precision, scale }) => {
            if holds_all_values(declared, *precision, *scale) {
                Encoding::Plain
            } else {
                number(Target::Decimal {
                    precision: *precision,
                    scale: *scale,
                })
            }
        }
        (Integer | Float | Decimal | String, Column::Money { scale }) => {
            number(Target::Money { scale: *scale })
        }
        (Float, Column::Float { is_single, .. })
            if !is_mysql && !is_key && (!is_single || *declared == LogicalType::Float) =>
        {
            Encoding::Plain
        }
        (Integer | Float | Decimal | String, Column::Float { is_single, scale }) => {
            number(Target::Float {
                is_single: *is_single,
                scale: *scale,
            })
        }

        (Family::Uuid, Column::Uuid) => Encoding::Plain,
        (Bytes, Column::Bytes { fixed_length }) => Encoding::Bytes(*fixed_length),
        (String, Column::Bytes { fixed_length }) if is_mysql => Encoding::Bytes(*fixed_length),
        (Bytes, Column::Bits { .. }) if role == Role::Key && is_mysql => {
            return Err(Refusal::Spellings);
        }
        (Bytes, Column::Bits { fixed_length }) if is_mysql => {
            Encoding::Bytes(fixed_length.map(|bits| bits.div_ceil(8) as usize))
        }

        (Time | String, Column::Time(digits)) => Encoding::Time(TimeRule {
            digits: digits_for(declared, *digits, role, context.dialect),
            offset_seconds: None,
            is_key,
        }),
        // PostgreSQL takes equal times with different offsets for different values.
        (Time, Column::ZonedTime(_)) if is_key => return Err(Refusal::Incomparable),
        (Time, Column::ZonedTime(digits)) => Encoding::Time(TimeRule {
            digits: digits_for(declared, *digits, role, context.dialect),
            offset_seconds: Some(session_offset(context)?),
            is_key,
        }),
        (Date, Column::Year)
        | (
            Date | Timestamp | Instant | String,
            Column::Date | Column::Local(_) | Column::Instant(_),
        ) => {
            let form = match column {
                Column::Year => Form::Year,
                Column::Local(digits) | Column::Instant(digits) => {
                    Form::Timestamp(digits_for(declared, *digits, role, context.dialect))
                }
                _ => Form::Date,
            };
            Encoding::Moment(MomentRule {
                shift: shift(family, column, context)?,
                seconds: moment::range(context.dialect, form),
                has_eras: !is_mysql,
                form,
                is_key,
                is_alternative: false,
            })
        }

        (Array(_), Column::Array(_)) if is_key => return Err(Refusal::Incomparable),
        (Array(element), Column::Array(stored)) => {
            let element = match Family::of(element) {
                Array(_) => encoding(element, column, role, context)?,
                Bytes => encoding(element, stored, role, context).map(|_| Encoding::Hex)?,
                _ => encoding(element, stored, role, context)?,
            };
            Encoding::Array(Box::new(element))
        }
        _ => return Err(Refusal::Unlisted),
    })
}

/// Returns what PostgreSQL must check before it stores the texts of a listed pair.
pub(crate) fn verification(
    declared: &LogicalType,
    column: &ColumnType,
    role: Role,
) -> Option<Verification> {
    use ColumnType as Column;
    match (Family::of(declared), column) {
        (Family::Array(element), Column::Array(stored)) => match Family::of(element) {
            Family::Array(_) => verification(element, column, role),
            _ => verification(element, stored, role),
        },
        (Family::String, Column::Json | Column::Other | Column::Array(_)) if role == Role::Key => {
            Some(Verification::Verbatim)
        }
        (Family::String, Column::ZonedTime(_) | Column::Bits { .. }) => {
            Some(Verification::Verbatim)
        }
        (Family::String, Column::Other) => Some(Verification::Unrounded),
        (Family::String, Column::Array(element)) => Some(match **element {
            Column::Text {
                limit: Some(Limit::Cut(_)),
                ..
            } => Verification::Verbatim,
            Column::Boolean
            | Column::Integer { .. }
            | Column::Decimal { .. }
            | Column::Text { .. }
            | Column::Uuid
            | Column::Address
            | Column::Json
            | Column::Other => Verification::Unrounded,
            // The server's parsers of the other types round, or assume a zone.
            _ => Verification::Verbatim,
        }),
        _ => None,
    }
}

fn integer(min: i128, max: i128, form: IntegerForm) -> Encoding {
    Encoding::Integer(IntegerRule { min, max, form })
}

/// Whether a decimal column holds every value of the declared type, so that no row needs a check.
fn holds_all_values(declared: &LogicalType, precision: Option<i32>, scale: Option<i32>) -> bool {
    let (whole_digits, fraction_digits) = match declared {
        LogicalType::TinyInt => (3, 0),
        LogicalType::SmallInt => (5, 0),
        LogicalType::Int => (10, 0),
        LogicalType::BigInt => (19, 0),
        LogicalType::Decimal(precision, scale) => {
            (i32::from(*precision) - i32::from(*scale), i32::from(*scale))
        }
        _ => return false,
    };
    let limits = precision.zip(scale);
    limits.is_none_or(|(precision, scale)| {
        fraction_digits <= scale && whole_digits <= precision - scale
    })
}

/// A value can have more digits than its type declares. They are cut off if the column has the declared ones, except in a key.
fn digits_for(declared: &LogicalType, column_digits: u32, role: Role, dialect: Dialect) -> Digits {
    let is_declared = match declared {
        LogicalType::Time(digits)
        | LogicalType::Timestamp(digits)
        | LogicalType::TimestampLtz(digits) => u32::from(*digits) <= column_digits,
        _ => false,
    };
    Digits::new(column_digits, is_declared && role == Role::Value, dialect)
}

/// The conversion on the way to the database.
fn shift(family: Family<'_>, column: &ColumnType, context: &Context) -> Result<Shift, Refusal> {
    let shift = match (family, column) {
        (Family::Instant, ColumnType::Instant(_)) => Shift::None,
        (Family::Instant, ColumnType::Date) => Shift::ToLocal(context.session_zone),
        (Family::Instant, _) => {
            Shift::ToLocal(context.column_zone.ok_or(Refusal::UnknownServerZone)?)
        }
        // Even in UTC, the shift says that a string may have its own offset.
        (Family::String, ColumnType::Instant(_)) => {
            return Ok(Shift::ToInstant(context.session_zone));
        }
        (_, ColumnType::Instant(_)) => Shift::ToInstant(context.session_zone),
        _ => Shift::None,
    };
    Ok(match shift {
        Shift::ToInstant(Zone::Utc) | Shift::ToLocal(Zone::Utc) => Shift::None,
        shift => shift,
    })
}

fn session_offset(context: &Context) -> Result<i64, Refusal> {
    moment::constant_offset(context.session_zone).ok_or(Refusal::ChangingOffset)
}
