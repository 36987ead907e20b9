//! The safe changes: those after which a definition gives the same value for every row on which it gave one before.

use std::collections::BTreeSet;

use weir_dataflow::types::LogicalType;
use weir_expr::coerce::types::is_integer;
use weir_expr::functions::NEGATE;
use weir_proto::v1::expression_node::Binary;

use super::{Definition, Op};

/// Their results depend on the values of their arguments, and not on how many digits those could have.
const INDIFFERENT: &[&str] = &[
    "CAST", "COALESCE", "GREATEST", "LEAST", "IN", "NOT_IN", "DIV", "MOD", "FLOOR", "CEIL", "SIGN",
    "ROW", "ARRAY", "MAP", "ITEM", "__divide", "__nullif",
];

/// The same, except that an integer result can overflow.
const ARITHMETIC: &[&str] = &["__plus", "__minus", "__times", NEGATE, "ABS"];

/// A change that is not safe, in ascending order of severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Difference {
    /// The values are the same, unless an integer has overflowed.
    Overflow,
    /// It gives a value for rows on which it failed without an error.
    Failures,
    /// A value is cut, rounded or compared in another way.
    Conversion,
    Values,
}

/// How a type has changed, in ascending order of severity. Nullability and the lengths of strings change no value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Retyping {
    Same,
    /// An integer, or a DECIMAL of the same scale, has more digits.
    Wider,
    Narrower,
    Other,
}

impl Retyping {
    pub fn of(from: Option<&LogicalType>, to: Option<&LogicalType>) -> Self {
        match from.zip(to) {
            Some((from, to)) => Self::between(from, to, true),
            None if from == to => Self::Same,
            None => Self::Other,
        }
    }

    /// Ignores the fields that only one of two ROWs has, and their order.
    pub fn of_common_fields(from: &LogicalType, to: &LogicalType) -> Self {
        Self::between(from, to, false)
    }

    fn between(from: &LogicalType, to: &LogicalType, needs_all_fields: bool) -> Self {
        use LogicalType as T;
        let inner = |from: &T, to: &T| Self::between(from, to, needs_all_fields);
        match (from, to) {
            _ if from == to => Self::Same,
            (T::Char(_) | T::VarChar(_), T::Char(_) | T::VarChar(_))
            | (T::Binary(_) | T::VarBinary(_), T::Binary(_) | T::VarBinary(_)) => Self::Same,
            (T::Array(from), T::Array(to)) | (T::Multiset(from), T::Multiset(to)) => {
                inner(&from.logical_type, &to.logical_type)
            }
            (T::Map(from_key, from), T::Map(to_key, to)) => {
                inner(&from_key.logical_type, &to_key.logical_type)
                    .max(inner(&from.logical_type, &to.logical_type))
            }
            (T::Row(from), T::Row(to)) => {
                let names = [from, to].map(|row| Vec::from_iter(row.iter().map(|(name, _)| name)));
                if needs_all_fields && names[0] != names[1] {
                    return Self::Other;
                }
                let common = from.iter().filter_map(|(name, was)| {
                    let (_, is) = to.iter().find(|(other, _)| other == name)?;
                    Some(inner(&was.logical_type, &is.logical_type))
                });
                common.max().unwrap_or(Self::Same)
            }
            _ => match digits(from).zip(digits(to)) {
                Some((was, is)) if was.1 != is.1 || is_integer(from) != is_integer(to) => {
                    Self::Other
                }
                Some((was, is)) if was < is => Self::Wider,
                Some(_) => Self::Narrower,
                None => Self::Other,
            },
        }
    }
}

/// Before and after the point.
fn digits(exact: &LogicalType) -> Option<(i16, i16)> {
    Some(match *exact {
        LogicalType::TinyInt => (3, 0),
        LogicalType::SmallInt => (5, 0),
        LogicalType::Int => (10, 0),
        LogicalType::BigInt => (19, 0),
        LogicalType::Decimal(precision, scale) => {
            (i16::from(precision) - i16::from(scale), scale.into())
        }
        _ => return None,
    })
}

/// Whether every number of one type is a number of the other.
pub(super) fn is_lossless(from: Option<&LogicalType>, to: Option<&LogicalType>) -> bool {
    use LogicalType as T;
    match from.zip(to) {
        Some((T::Null, _) | (T::TinyInt | T::SmallInt | T::Int | T::Float, T::Double)) => true,
        Some((T::Decimal(..), to)) if is_integer(to) => false,
        Some((from, to)) => digits(from)
            .zip(digits(to))
            .is_some_and(|(was, is)| was.0 <= is.0 && was.1 <= is.1),
        None => false,
    }
}

/// The worst of the changes from `old` to `new` that are not safe. Shared parts are visited once.
pub(crate) fn difference(old: &Definition, new: &Definition) -> Option<Difference> {
    let is_retyped = Retyping::of(old.data_type(), new.data_type()) == Retyping::Other;
    let mut worst = is_retyped.then_some(Difference::Values);
    let mut seen = BTreeSet::new();
    // The flag is set within an attempt, where the old job has survived its failures.
    let mut pending = vec![(old, new, false)];
    while let Some((old, new, is_attempted)) = pending.pop() {
        if old.exact() == new.exact() || !seen.insert((old.exact(), new.exact(), is_attempted)) {
            continue;
        }
        let found = match (old.op(), new.op()) {
            // Only the further operands of annotations and guards can have other shapes.
            _ if old.shape() != new.shape() => Some(Difference::Conversion),
            (was, is) if was == is && old.operands().len() == new.operands().len() => {
                let is_attempted = is_attempted || *was == Op::Attempt;
                let pairs = old.operands().iter().zip(new.operands());
                pending.extend(pairs.map(|(old, new)| (old, new, is_attempted)));
                of_types(old, new)
            }
            _ if keeps_value(old) => {
                let inner = old.operands().first();
                pending.extend(inner.map(|inner| (inner, new, is_attempted)));
                None
            }
            (_, is) if matches!(is, Op::Guard | Op::Attempt) || keeps_value(new) => {
                let inner = new.operands().first();
                pending.extend(inner.map(|inner| (old, inner, is_attempted)));
                (is_attempted && !keeps_value(new)).then_some(Difference::Failures)
            }
            (Op::Attempt, _) => {
                pending.push((old.attempted(), new, true));
                Some(Difference::Failures)
            }
            (Op::Annotation(_), _) | (_, Op::Annotation(_)) => {
                let [old, new] = [old, new].map(without_annotation);
                pending.push((old, new, is_attempted));
                Some(Difference::Conversion)
            }
            _ => Some(Difference::Values),
        };
        worst = worst.max(found);
    }
    worst
}

fn without_annotation(value: &Definition) -> &Definition {
    match (value.op(), value.operands()) {
        (Op::Annotation(_), [inner, ..]) => inner,
        _ => value,
    }
}

fn keeps_value(value: &Definition) -> bool {
    match (value.op(), value.operands()) {
        (Op::Convert, [inner]) => is_lossless(inner.data_type(), value.data_type()),
        (op, _) => *op == Op::Filtered,
    }
}

/// What other types mean for one operation, if its operands have the same values.
fn of_types(old: &Definition, new: &Definition) -> Option<Difference> {
    let own = Retyping::of(old.data_type(), new.data_type());
    let operands = old.operands().iter().zip(new.operands());
    let retyping = operands
        .map(|(old, new)| Retyping::of(old.data_type(), new.data_type()))
        .fold(own, Retyping::max);
    let overflow = (own != Retyping::Same && new.data_type().is_some_and(is_integer))
        .then_some(Difference::Overflow);
    match new.op() {
        // Whatever uses these values sees their types.
        Op::Read { .. } | Op::Input { .. } | Op::Null | Op::Part(_) => None,
        Op::Deep => Some(Difference::Values),
        _ if retyping == Retyping::Same => None,
        _ if retyping == Retyping::Other => Some(Difference::Values),
        Op::Call(name) if ARITHMETIC.contains(&name.as_str()) => overflow,
        Op::Own { name, .. } if name.contains("SUM") => overflow,
        Op::Call(name) if INDIFFERENT.contains(&name.as_str()) => None,
        Op::Number(_) | Op::Unary(_) | Op::Binary(_) | Op::Case(_) | Op::Own { .. } => None,
        Op::Convert | Op::Annotation(_) | Op::Guard | Op::EarlierReading => None,
        Op::Attempt | Op::Check | Op::Filtered => None,
        Op::Absent | Op::NewInput { .. } | Op::Literal(_) | Op::Call(_) | Op::UserCall(_) => {
            Some(Difference::Values)
        }
    }
}

/// Whether the filter `new` accepts every row that `old` does. Recognizes more alternatives of an OR or IN, and a looser bound.
pub(crate) fn implies(old: &Definition, new: &Definition) -> bool {
    let is_accepted = |old: &Definition| {
        let mut alternatives = new.disjuncts().iter();
        alternatives.any(|new| is_same(old, new) || is_looser(old, new).unwrap_or(false))
    };
    old.shape() == new.shape() || old.disjuncts().iter().all(is_accepted)
}

fn is_same(old: &Definition, new: &Definition) -> bool {
    old.shape() == new.shape() && difference(old, new).is_none()
}

fn is_looser(old: &Definition, new: &Definition) -> Option<bool> {
    let number = |value: &Definition| match value.bare().op() {
        Op::Number(digits) => digits.parse::<f64>().ok(),
        _ => None,
    };
    let is_order = matches!(old.op(), Op::Binary(Binary::Less | Binary::LessOrEqual));
    match (old.operands(), new.operands()) {
        _ if !is_order || old.op() != new.op() => None,
        ([value, was], [same, is]) if is_same(value, same) => Some(number(was)? < number(is)?),
        ([was, value], [is, same]) if is_same(value, same) => Some(number(is)? < number(was)?),
        _ => None,
    }
}
