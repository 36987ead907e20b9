//! Random types, and changes of them.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, IteratorRandom};
use weir_dataflow::types::LogicalField;
use weir_dataflow::types::LogicalType::{self, *};

use super::script::TWIN;

/// Types whose values can stand in for each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    Number,
    Text,
    Time,
    Truth,
    Other,
}

impl Family {
    pub fn of(logical_type: &LogicalType) -> Self {
        match logical_type {
            TinyInt | SmallInt | Int | BigInt | Float | Double | Decimal(..) => Self::Number,
            Char(_) | VarChar(_) => Self::Text,
            Date | Time(_) | Timestamp(_) | TimestampLtz(_) => Self::Time,
            Boolean => Self::Truth,
            _ => Self::Other,
        }
    }

    pub fn random_type(self, random: &mut SmallRng) -> LogicalType {
        let types: &[LogicalType] = match self {
            Self::Number => &[
                TinyInt,
                SmallInt,
                Int,
                Int,
                BigInt,
                BigInt,
                Float,
                Float,
                Double,
                Double,
                Decimal(4, 2),
                Decimal(5, 0),
                Decimal(10, 2),
                Decimal(38, 10),
            ],
            Self::Text => &[Char(2), VarChar(1), VarChar(10), VarChar(u32::MAX)],
            Self::Time => &[
                Timestamp(0),
                Timestamp(3),
                Timestamp(6),
                Timestamp(9),
                TimestampLtz(3),
                TimestampLtz(6),
                Date,
            ],
            Self::Truth | Self::Other => &[Boolean, VarChar(u32::MAX)],
        };
        types.choose(random).unwrap().clone()
    }
}

pub fn random_type(random: &mut SmallRng, depth: u32) -> LogicalType {
    let inner = |random: &mut SmallRng| LogicalField::nullable(random_type(random, depth - 1));
    let row = |random: &mut SmallRng| {
        Row(["p", "q"]
            .map(|name| (format!("{name}{depth}"), inner(random)))
            .into())
    };
    match random.random_range(0..if depth == 0 { 6 } else { 16 }) {
        0..4 => Family::Number.random_type(random),
        4 => VarChar(u32::MAX),
        5 => Family::Time.random_type(random),
        6..10 => row(random),
        10..13 => Array(Box::new(LogicalField::nullable(row(random)))),
        13 | 14 => Array(Box::new(inner(random))),
        _ => Map(
            Box::new(LogicalField::nullable(VarChar(u32::MAX))),
            Box::new(inner(random)),
        ),
    }
}

/// The greatest number of a type, and the least whole one that is too great for it.
pub fn limits(logical_type: &LogicalType) -> Option<[String; 2]> {
    let integer = |max: i64| [max.to_string(), (i128::from(max) + 1).to_string()];
    Some(match logical_type {
        TinyInt => integer(i8::MAX.into()),
        SmallInt => integer(i16::MAX.into()),
        Int => integer(i32::MAX.into()),
        BigInt => integer(i64::MAX),
        Decimal(precision, scale) => {
            let scale = scale.unsigned_abs();
            let beyond = 10_u128.pow((precision - scale).into());
            let fraction = "9".repeat(scale.into());
            [format!("{}.{fraction}0", beyond - 1), beyond.to_string()]
        }
        _ => return None,
    })
}

/// Calls `visit` for a column or field, and for the fields inside it. Elements have the name of their collection.
pub fn each_field<'a>(
    name: &'a str,
    field: &'a LogicalField,
    visit: &mut impl FnMut(&'a str, &'a LogicalField),
) {
    visit(name, field);
    match &field.logical_type {
        Row(fields) => fields
            .iter()
            .for_each(|(name, field)| each_field(name, field, visit)),
        Array(inner) | Map(_, inner) => each_field(name, inner, visit),
        _ => {}
    }
}

pub fn change(field: &mut LogicalField, random: &mut SmallRng) {
    let step = *[-6, -3, -2, 2, 3, 6].choose(random).unwrap();
    match &mut field.logical_type {
        _ if random.random_bool(0.04) => field.nullable = !field.nullable,
        Array(inner) | Multiset(inner) | Map(_, inner) => change(inner, random),
        Row(fields) => {
            let (at, other) = (
                random.random_range(0..fields.len()),
                random.random_range(0..fields.len()),
            );
            match random.random_range(0..5) {
                0 | 1 => fields.insert(
                    other,
                    (format!("{}{TWIN}", fields[at].0), fields[at].1.clone()),
                ),
                2 if fields.len() > 1 => drop(fields.remove(at)),
                3 if at != other => fields.swap(at, other),
                _ => change(&mut fields[at].1, random),
            }
        }
        Decimal(precision, scale) if random.random_bool(0.7) => {
            *precision = precision.saturating_add_signed(step).clamp(1, 38);
            if random.random_bool(0.4) {
                *scale += step;
            }
            *scale = (*scale).clamp(0, *precision as i8);
        }
        integer @ (TinyInt | SmallInt | Int | BigInt) if random.random() => {
            let others = [TinyInt, SmallInt, Int, BigInt].into_iter();
            *integer = others
                .filter(|other| *other != *integer)
                .choose(random)
                .unwrap();
        }
        other if random.random_bool(0.08) => *other = random_type(random, 0),
        other => *other = Family::of(other).random_type(random),
    }
}
