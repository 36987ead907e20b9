//! ARRAY_...: functions that look into arrays. Elements are compared by their row encoding, so one implementation serves all types;
//! NULL elements are equal to each other.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, UInt32Array, make_comparator, new_null_array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{SortOptions, concat, take};
use arrow::datatypes::{DataType, Int32Type};
use arrow::row::{RowConverter, Rows, SortField};
use datafusion_common::{Result, internal_err};
use std::ops::Range;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::call::{Call, booleans, get_or, numbers, put, texts};
use super::elements::{Chosen, Distinct};
use super::function::{Function, Kernel};
use super::params::{Argument, Param, Returns};
use crate::cast::{OnError, cast_array};
use crate::coerce::types::STRING;
use crate::column::{element_range, list_array, sql_type};
use crate::exec::float;

use LogicalType as T;

const ELEMENT: &[Param] = &[Param::Array, Param::Element];
const TWO: &[Param] = &[Param::Common, Param::Common];
const SLICE: &[Param] = &[Param::Array, Param::Int, Param::Int];
const SORT: &[Param] = &[Param::Array, Param::Boolean, Param::Boolean];
const JOIN: &[Param] = &[Param::Array, Param::Text, Param::Text];

pub(super) fn functions() -> Vec<Function> {
    let same = Returns::Argument(0);
    let of_elements =
        |name, kernel: Kernel| Function::new(name, &[Param::Array], Returns::Rule(element), kernel);
    vec![
        Function::new("ARRAY_CONTAINS", ELEMENT, T::Boolean, contains),
        Function::new("ARRAY_POSITION", ELEMENT, T::Int, position),
        Function::new("ARRAY_APPEND", ELEMENT, Returns::Rule(longer), |call| {
            insert(call, true)
        }),
        Function::new("ARRAY_PREPEND", ELEMENT, Returns::Rule(longer), |call| {
            insert(call, false)
        }),
        Function::new("ARRAY_REMOVE", ELEMENT, same.clone(), remove),
        Function::new("ARRAY_DISTINCT", &[Param::Array], same.clone(), distinct).strict(),
        Function::new("ARRAY_REVERSE", &[Param::Array], same.clone(), reverse).strict(),
        Function::new("ARRAY_SLICE", SLICE, same.clone(), slice).optional(1),
        Function::new("ARRAY_SORT", SORT, same, sort).optional(2),
        Function::new(
            "ARRAY_CONCAT",
            &[Param::Common],
            Returns::Common,
            concatenate,
        )
        .variadic()
        .gathering()
        .strict(),
        Function::new("ARRAY_UNION", TWO, Returns::Common, distinct).strict(),
        Function::new("ARRAY_INTERSECT", TWO, Returns::Common, |call| {
            keep(call, true)
        })
        .strict(),
        Function::new("ARRAY_EXCEPT", TWO, Returns::Common, |call| {
            keep(call, false)
        })
        .strict(),
        of_elements("ARRAY_MAX", |call| extreme(call, true)),
        of_elements("ARRAY_MIN", |call| extreme(call, false)),
        Function::new("ARRAY_JOIN", JOIN, STRING, join).optional(1),
    ]
}

pub(super) fn element(arguments: &[Argument]) -> Result<LogicalType> {
    Ok(match &arguments[0].logical_type {
        T::Array(element) => element.logical_type.clone(),
        other => other.clone(),
    })
}

/// The elements of all arguments, one behind the other.
struct Pool {
    values: ArrayRef,
    parts: Vec<Part>,
}

/// Where an argument's elements are in the pool.
struct Part {
    base: usize,
    offsets: Option<OffsetBuffer<i32>>,
    nulls: Option<NullBuffer>,
}

impl Pool {
    /// Of the first `count` arguments: lists, and single elements that stand beside them.
    fn new(call: &Call, count: usize) -> Result<Self> {
        let mut arrays: Vec<ArrayRef> = Vec::new();
        let mut parts = Vec::new();
        let mut base = 0;
        for index in 0..count {
            let array = call.array(index)?;
            let (values, offsets) = match array.as_list_opt::<i32>() {
                Some(list) if index == 0 || is_same_list(call, index)? => {
                    (Arc::clone(list.values()), Some(list.offsets().clone()))
                }
                _ => (Arc::clone(&array), None),
            };
            parts.push(Part {
                base,
                offsets,
                nulls: array.logical_nulls(),
            });
            base += values.len();
            arrays.push(values);
        }
        let refs: Vec<&dyn Array> = arrays.iter().map(AsRef::as_ref).collect();
        let values = match refs.as_slice() {
            [] => return internal_err!("an array function requires at least one argument"),
            [_] => Arc::clone(&arrays[0]),
            many => concat(many)?,
        };
        Ok(Self { values, parts })
    }

    /// A row for each element, which is equal to another where SQL's `=` holds.
    fn keys(&self) -> Result<Rows> {
        encoded(float::equality_keys(&self.values, 0)?)
    }

    /// A row for each element, in their order. NULL is first, -0.0 before 0.0, and NaN last.
    fn ranks(&self) -> Result<Rows> {
        encoded(float::with_canonical_nan(Arc::clone(&self.values)))
    }

    /// The places of a list's elements; `None` for a NULL list.
    fn list(&self, part: usize, row: usize) -> Option<Range<usize>> {
        let part = &self.parts[part];
        if part.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return None;
        }
        let offsets = part.offsets.as_ref()?;
        Some(part.base + offsets[row] as usize..part.base + offsets[row + 1] as usize)
    }

    /// The place of a single element.
    fn single(&self, part: usize, row: usize) -> usize {
        self.parts[part].base + row
    }

    /// Lists of chosen elements; `None` makes a NULL.
    fn lists(
        &self,
        call: &Call,
        choose: impl FnMut(usize, &mut Vec<u32>) -> Option<()>,
    ) -> Result<ArrayRef> {
        let DataType::List(item) = &call.returns else {
            return Ok(new_null_array(&call.returns, call.rows));
        };
        let chosen = Chosen::new(call.rows, choose);
        let values = take(&self.values, &chosen.places, None)?;
        list_array(item, chosen.offsets, values, chosen.nulls)
    }
}

fn encoded(values: ArrayRef) -> Result<Rows> {
    let converter = RowConverter::new(vec![SortField::new(values.data_type().clone())])?;
    Ok(converter.convert_columns(&[values])?)
}

/// Whether an argument is a list like the first one, not an element that is itself a list.
fn is_same_list(call: &Call, index: usize) -> Result<bool> {
    Ok(call.data_type(0)?.equals_datatype(call.data_type(index)?))
}

fn contains(call: &Call) -> Result<ArrayRef> {
    let position = positions(call)?;
    booleans(call.rows, |row| Some(position(row)? > 0))
}

fn position(call: &Call) -> Result<ArrayRef> {
    numbers::<Int32Type>(call.rows, positions(call)?)
}

/// Where the second argument is in a row's list, from 1, or else 0.
fn positions(call: &Call) -> Result<impl Fn(usize) -> Option<i32>> {
    let (pool, (wanted, is_constant)) = (Pool::new(call, 1)?, call.raw(1)?);
    let known = float::equality_keys(&pool.values, 0)?;
    let wanted = float::equality_keys(wanted, known.len())?;
    let is_list = pool.parts[0].offsets.is_some();
    let compare = is_list.then(|| make_comparator(&known, &wanted, SortOptions::default()));
    let compare = compare.transpose()?;
    Ok(move |row| {
        let (compare, wanted) = (compare.as_ref()?, if is_constant { 0 } else { row });
        let found = pool
            .list(0, row)?
            .position(|place| compare(place, wanted).is_eq());
        Some(found.map_or(0, |index| index as i32 + 1))
    })
}

/// With an element more, which may be NULL.
fn longer(arguments: &[Argument]) -> Result<LogicalType> {
    Ok(match &arguments[0].logical_type {
        LogicalType::Array(element) => LogicalType::Array(Box::new(LogicalField::new(
            element.logical_type.clone(),
            element.nullable || arguments[1].nullable,
        ))),
        other => other.clone(),
    })
}

fn insert(call: &Call, behind: bool) -> Result<ArrayRef> {
    let pool = Pool::new(call, 2)?;
    pool.lists(call, |row, out| {
        let list = pool.list(0, row)?.map(|place| place as u32);
        let one = pool.single(1, row) as u32;
        if behind {
            out.extend(list);
            out.push(one);
        } else {
            out.push(one);
            out.extend(list);
        }
        Some(())
    })
}

fn remove(call: &Call) -> Result<ArrayRef> {
    let pool = Pool::new(call, 2)?;
    let keys = pool.keys()?;
    pool.lists(call, |row, out| {
        let unwanted = keys.row(pool.single(1, row));
        let rest = pool
            .list(0, row)?
            .filter(|place| keys.row(*place) != unwanted);
        out.extend(rest.map(|place| place as u32));
        Some(())
    })
}

/// The first occurrence of each element in any argument.
fn distinct(call: &Call) -> Result<ArrayRef> {
    let pool = Pool::new(call, call.len())?;
    let keys = pool.keys()?;
    let mut seen = Distinct::new();
    pool.lists(call, |row, out| {
        seen.clear();
        for part in 0..call.len() {
            let first = pool
                .list(part, row)?
                .filter(|place| seen.insert(keys.row(*place)).is_none());
            out.extend(first.map(|place| place as u32));
        }
        Some(())
    })
}

fn reverse(call: &Call) -> Result<ArrayRef> {
    let pool = Pool::new(call, 1)?;
    pool.lists(call, |row, out| {
        out.extend(pool.list(0, row)?.rev().map(|place| place as u32));
        Some(())
    })
}

/// From and to are counted from 1, from the end if negative, and included.
fn slice(call: &Call) -> Result<ArrayRef> {
    let from = call.primitive::<Int32Type>(1)?;
    let to = call.optional::<Int32Type>(2)?;
    let pool = Pool::new(call, 1)?;
    pool.lists(call, |row, out| {
        let list = pool.list(0, row)?;
        let size = list.len() as i64;
        let place = |index: i32| match index {
            0 => 1,
            1.. => i64::from(index),
            _ => size + i64::from(index) + 1,
        };
        let to = get_or(&to, row, size as i32)?;
        let (first, last) = (place(from.get(row)?).max(1), place(to).min(size));
        out.extend((first..=last).map(|index| (list.start as i64 + index - 1) as u32));
        Some(())
    })
}

/// ARRAY_SORT(array[, ascending[, nulls first]]); NULLs are first of ascending ones unless told otherwise.
fn sort(call: &Call) -> Result<ArrayRef> {
    let flag = |index: usize| (index < call.len()).then(|| call.boolean(index));
    let (ascending, nulls_first) = (flag(1).transpose()?, flag(2).transpose()?);
    let pool = Pool::new(call, 1)?;
    let ranks = pool.ranks()?;
    pool.lists(call, |row, out| {
        let ascending = get_or(&ascending, row, true)?;
        let nulls_first = get_or(&nulls_first, row, ascending)?;
        let start = out.len();
        out.extend(pool.list(0, row)?.map(|place| place as u32));
        let sorted = &mut out[start..];
        sorted.sort_by_key(|place| ranks.row(*place as usize));
        let nulls = sorted.partition_point(|place| pool.values.is_null(*place as usize));
        if !ascending {
            sorted[nulls..].reverse();
        }
        if !nulls_first {
            sorted.rotate_left(nulls);
        }
        Some(())
    })
}

fn concatenate(call: &Call) -> Result<ArrayRef> {
    let pool = Pool::new(call, call.len())?;
    pool.lists(call, |row, out| {
        for part in 0..call.len() {
            out.extend(pool.list(part, row)?.map(|place| place as u32));
        }
        Some(())
    })
}

/// The distinct elements of the first that are (or are not) in the second.
fn keep(call: &Call, wanted: bool) -> Result<ArrayRef> {
    let pool = Pool::new(call, 2)?;
    let keys = pool.keys()?;
    let (mut second, mut seen) = (Distinct::new(), Distinct::new());
    pool.lists(call, |row, out| {
        second.clear();
        seen.clear();
        for place in pool.list(1, row)? {
            second.insert(keys.row(place));
        }
        let kept = pool.list(0, row)?.filter(|place| {
            let element = keys.row(*place);
            second.contains(&element) == wanted && seen.insert(element).is_none()
        });
        out.extend(kept.map(|place| place as u32));
        Some(())
    })
}

/// NULL elements do not count. NaN is the greatest number, and -0.0 is less than 0.0.
fn extreme(call: &Call, largest: bool) -> Result<ArrayRef> {
    if matches!(call.data_type(0)?, DataType::Null) {
        return Ok(new_null_array(&call.returns, call.rows));
    }
    let pool = Pool::new(call, 1)?;
    let ranks = pool.ranks()?;
    let wanted = if largest {
        Ordering::Greater
    } else {
        Ordering::Less
    };
    let beats = |next: usize, best: usize| ranks.row(next).cmp(&ranks.row(best)) == wanted;
    let places: UInt32Array = (0..call.rows)
        .map(|row| {
            let present = pool
                .list(0, row)?
                .filter(|place| pool.values.is_valid(*place));
            let best = present.reduce(|best, next| if beats(next, best) { next } else { best });
            best.map(|place| place as u32)
        })
        .collect();
    Ok(take(&pool.values, &places, None)?)
}

/// Leaves NULLs out, unless there is a text for them.
fn join(call: &Call) -> Result<ArrayRef> {
    let array = call.array(0)?;
    let Some(list) = array.as_list_opt::<i32>() else {
        return texts(call.rows, |_, _| None);
    };
    let (separator, null_text) = (call.text(1)?, call.optional_text(2)?);
    let item = sql_type(&list.value_type())?;
    let strings = cast_array(list.values(), &item, &STRING, OnError::Fail)?;
    let strings = strings.as_string::<i32>();
    texts(call.rows, |row, out| {
        let separator = separator.get(row)?;
        let null_text = match &null_text {
            Some(text) => Some(text.get(row)?),
            None => None,
        };
        if list.is_null(row) {
            return None;
        }
        let elements = element_range(list.offsets(), row).filter_map(|place| {
            strings
                .is_valid(place)
                .then(|| strings.value(place))
                .or(null_text)
        });
        for (index, element) in elements.enumerate() {
            if index > 0 {
                put(out, separator);
            }
            put(out, element);
        }
        Some(())
    })
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::testing::*;

    #[test]
    fn arrays() {
        check(vec![
            ("ARRAY_CONTAINS", args![ints(&["1", "2"]), 2], "TRUE"),
            ("ARRAY_CONTAINS", args![ints(&["1", "2"]), 3], "FALSE"),
            (
                "ARRAY_CONTAINS",
                args![ints(&["1", "NULL"]), null(T::Int)],
                "TRUE",
            ),
            ("ARRAY_POSITION", args![ints(&["1", "2"]), 2], "2"),
            ("ARRAY_POSITION", args![ints(&["1"]), 5], "0"),
            ("ARRAY_APPEND", args![ints(&["1"]), 2], "[1, 2]"),
            ("ARRAY_PREPEND", args![ints(&["1"]), 2], "[2, 1]"),
            ("ARRAY_REMOVE", args![ints(&["1", "2", "1"]), 1], "[2]"),
            (
                "ARRAY_DISTINCT",
                args![ints(&["1", "2", "1", "NULL", "NULL"])],
                "[1, 2, NULL]",
            ),
            ("ARRAY_REVERSE", args![ints(&["1", "2"])], "[2, 1]"),
            (
                "ARRAY_SLICE",
                args![ints(&["1", "2", "3", "4"]), 2, 3],
                "[2, 3]",
            ),
            ("ARRAY_SLICE", args![ints(&["1", "2", "3"]), -2], "[2, 3]"),
            ("ARRAY_SLICE", args![ints(&["1", "2", "3"]), 3, 1], "[]"),
            (
                "ARRAY_SORT",
                args![ints(&["3", "NULL", "1"])],
                "[NULL, 1, 3]",
            ),
            (
                "ARRAY_SORT",
                args![ints(&["3", "NULL", "1"]), false],
                "[3, 1, NULL]",
            ),
            (
                "ARRAY_SORT",
                args![ints(&["3", "NULL", "1"]), true, false],
                "[1, 3, NULL]",
            ),
            (
                "ARRAY_CONCAT",
                args![ints(&["1"]), ints(&["2", "3"])],
                "[1, 2, 3]",
            ),
            (
                "ARRAY_UNION",
                args![ints(&["1", "2"]), ints(&["2", "3"])],
                "[1, 2, 3]",
            ),
            (
                "ARRAY_INTERSECT",
                args![ints(&["1", "2"]), ints(&["2", "3"])],
                "[2]",
            ),
            (
                "ARRAY_EXCEPT",
                args![ints(&["1", "2"]), ints(&["2", "3"])],
                "[1]",
            ),
            ("ARRAY_MAX", args![ints(&["1", "5", "NULL"])], "5"),
            ("ARRAY_MIN", args![texts(&["b", "a"])], "a"),
            ("ARRAY_MAX", args![ints(&[])], "NULL"),
            ("ARRAY_JOIN", args![ints(&["1", "NULL", "2"]), ","], "1,2"),
            ("ARRAY_JOIN", args![texts(&["a", "NULL"]), "+", "?"], "a+?"),
        ]);
    }
}
