//! Arrays, maps and rows: making them, their size, their elements.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, MapArray, StructArray, UInt32Array, make_comparator,
    new_null_array,
};
use arrow::buffer::{NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow::compute::{SortOptions, concat, interleave, nullif, take};
use arrow::datatypes::{DataType, Fields, Int32Type};
use arrow::row::{RowConverter, SortField};
use datafusion_common::{Result, exec_err, internal_err, plan_err};
use std::cmp::Ordering;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::call::{Call, booleans, numbers};
use super::elements::{Chosen, Distinct};
use super::function::Function;
use super::params::{Argument, Param, Returns};
use crate::column::{element_range, list_array};
use crate::exec::float;

use LogicalType as T;

const COMMON: &[Param] = &[Param::Common];
const ITEM: &[Param] = &[Param::Indexed, Param::Place];
const FIELD: &[Param] = &[Param::Any, Param::Any];
const ONE_MAP: &[Param] = &[Param::Map];

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new("ARRAY", COMMON, Returns::Rule(array_type), array)
            .gathering()
            .variadic()
            .never_null(),
        Function::new("MAP", &[Param::Alternating], Returns::Rule(map_type), map)
            .gathering()
            .variadic()
            .never_null(),
        Function::new("ROW", &[Param::Any], Returns::Rule(row_type), row)
            .gathering()
            .variadic()
            .never_null(),
        Function::new("__field", FIELD, Returns::Rule(field_type), field)
            .zero_copy()
            .variadic(),
        Function::new("ITEM", ITEM, Returns::Rule(item_type), item),
        Function::new("CARDINALITY", &[Param::Collection], T::Int, cardinality).strict(),
        Function::new(
            "ELEMENT",
            &[Param::Array],
            Returns::Rule(super::array::element),
            element,
        ),
        Function::new("MAP_KEYS", ONE_MAP, Returns::Rule(keys_type), |call| {
            part(call, 0)
        })
        .strict(),
        Function::new("MAP_VALUES", ONE_MAP, Returns::Rule(values_type), |call| {
            part(call, 1)
        })
        .strict(),
        Function::new("MAP_ENTRIES", ONE_MAP, Returns::Rule(entries_type), entries).strict(),
        Function::new("MAP_UNION", COMMON, Returns::Common, map_union)
            .gathering()
            .variadic()
            .strict(),
        Function::new(
            "MAP_FROM_ARRAYS",
            &[Param::Array, Param::Array],
            Returns::Rule(from_arrays_type),
            from_arrays,
        )
        .strict(),
        Function::new(
            "MAP_FROM_ENTRIES",
            &[Param::Array],
            Returns::Rule(from_entries_type),
            from_entries,
        )
        .fallible(),
        Function::new(
            "MAP_CONTAINS_KEY",
            ITEM,
            Returns::Rule(|arguments| map_parts(&arguments[0]).map(|_| T::Boolean)),
            contains_key,
        ),
    ]
}

fn nullable(logical_type: LogicalType) -> Box<LogicalField> {
    Box::new(LogicalField::nullable(logical_type))
}

fn array_type(arguments: &[Argument]) -> Result<LogicalType> {
    Ok(T::Array(nullable(arguments[0].logical_type.clone())))
}

/// Interleaves the arguments' rows into one list a row.
fn array(call: &Call) -> Result<ArrayRef> {
    let columns = call.each(0, Call::array)?;
    let values = interleaved(&columns, call.rows)?;
    let offsets = OffsetBuffer::from_lengths(vec![columns.len(); call.rows]);
    list_array(call.result_item()?, offsets, values, None)
}

/// Row by row: the first row of all columns, the second row of all columns ...
fn interleaved(columns: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
    let arrays: Vec<&dyn Array> = columns.iter().map(AsRef::as_ref).collect();
    let mut places = Vec::with_capacity(rows * columns.len());
    for row in 0..rows {
        places.extend((0..columns.len()).map(|column| (column, row)));
    }
    Ok(interleave(&arrays, &places)?)
}

fn map_type(arguments: &[Argument]) -> Result<LogicalType> {
    if arguments.len() % 2 == 1 {
        return plan_err!(
            "MAP requires an even number of arguments (key, value, ...), but got {}",
            arguments.len()
        );
    }
    Ok(T::Map(
        Box::new(LogicalField::not_null(arguments[0].logical_type.clone())),
        nullable(arguments[1].logical_type.clone()),
    ))
}

fn map(call: &Call) -> Result<ArrayRef> {
    let columns = call.each(0, Call::array)?;
    let every_second = |first: usize| -> Vec<ArrayRef> {
        columns.iter().skip(first).step_by(2).cloned().collect()
    };
    let keys = interleaved(&every_second(0), call.rows)?;
    let values = interleaved(&every_second(1), call.rows)?;
    let offsets = OffsetBuffer::from_lengths(vec![columns.len() / 2; call.rows]);
    map_array(&call.returns, offsets, keys, values, None)
}

fn map_array(
    data_type: &DataType,
    offsets: OffsetBuffer<i32>,
    keys: ArrayRef,
    values: ArrayRef,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    if keys.null_count() > 0 {
        return exec_err!("a MAP key must not be NULL");
    }
    crate::column::map_array(data_type, offsets, keys, values, nulls)
}

fn row_type(arguments: &[Argument]) -> Result<LogicalType> {
    let fields = arguments.iter().enumerate().map(|(index, argument)| {
        let field = LogicalField::nullable(argument.logical_type.clone());
        (format!("EXPR${index}"), field)
    });
    Ok(T::Row(fields.collect()))
}

fn row(call: &Call) -> Result<ArrayRef> {
    let DataType::Struct(fields) = &call.returns else {
        return internal_err!("the result type of ROW must be a ROW");
    };
    let columns = call.each(0, Call::array)?;
    let rows = StructArray::try_new_with_length(fields.clone(), columns, None, call.rows)?;
    Ok(Arc::new(rows))
}

/// `__field(row, 'name', ...)`: also into rows within.
fn field_type(arguments: &[Argument]) -> Result<LogicalType> {
    let mut found = arguments[0].logical_type.clone();
    for path in &arguments[1..] {
        let name = path.text().unwrap_or("");
        found = match found {
            T::Row(fields) => match fields.into_iter().find(|(known, _)| known == name) {
                Some((_, field)) => field.logical_type,
                None => return plan_err!("the ROW has no field '{name}'"),
            },
            other => return plan_err!("{other} has no field '{name}'"),
        };
    }
    Ok(found)
}

fn field(call: &Call) -> Result<ArrayRef> {
    let mut found = call.array(0)?;
    for index in 1..call.len() {
        let name = call.literal(index)?;
        let Some(row) = found.as_struct_opt() else {
            return internal_err!("{} has no fields", found.data_type());
        };
        let Some(column) = row.column_by_name(name) else {
            return internal_err!("the row has no field {name}");
        };
        found = match row.nulls() {
            // The field of a NULL row is NULL, whatever lies there.
            Some(nulls)
                if nulls.null_count() > 0
                    && !column.nulls().is_some_and(|own| own.contains(nulls)) =>
            {
                nullif(column, &BooleanArray::new(!nulls.inner(), None))?
            }
            _ => Arc::clone(column),
        };
    }
    Ok(found)
}

fn item_type(arguments: &[Argument]) -> Result<LogicalType> {
    match &arguments[0].logical_type {
        T::Array(element) => match arguments[1].integer() {
            Some(index) if index < 1 => {
                plan_err!("invalid array index {index}: ARRAY indexes start at 1")
            }
            _ => Ok(element.logical_type.clone()),
        },
        T::Map(_, value) => Ok(value.logical_type.clone()),
        T::Multiset(_) => Ok(T::Int),
        T::Row(fields) => match arguments[1].integer() {
            Some(index) if index >= 1 && (index as usize) <= fields.len() => {
                Ok(fields[index as usize - 1].1.logical_type.clone())
            }
            _ => plan_err!(
                "a ROW index must be an integer literal between 1 and the number of fields"
            ),
        },
        T::Null => Ok(T::Null),
        other => plan_err!("cannot apply [] to a value of type {other}"),
    }
}

/// NULL for an index out of the array, and for a key that the map does not have.
fn item(call: &Call) -> Result<ArrayRef> {
    let collection = call.array(0)?;
    match collection.data_type() {
        DataType::List(_) => {
            let list = collection.as_list::<i32>();
            let index = call.primitive::<Int32Type>(1)?;
            let places: UInt32Array = (0..call.rows)
                .map(|row| {
                    let index = usize::try_from(index.get(row)?.checked_sub(1)?).ok()?;
                    let there = list.is_valid(row) && index < list.value_length(row) as usize;
                    there.then(|| list.value_offsets()[row] as u32 + index as u32)
                })
                .collect();
            Ok(take(list.values(), &places, None)?)
        }
        DataType::Map(..) => map_item(collection.as_map(), call.raw(1)?),
        DataType::Struct(_) => {
            let index = call.primitive::<Int32Type>(1)?.get(0).unwrap_or(1);
            Ok(collection.as_struct().column(index as usize - 1).clone())
        }
        _ => Ok(new_null_array(&call.returns, call.rows)),
    }
}

fn map_item(map: &MapArray, keys: (&ArrayRef, bool)) -> Result<ArrayRef> {
    Ok(take(map.values(), &key_places(map, keys)?, None)?)
}

/// No map has the key NULL.
fn contains_key(call: &Call) -> Result<ArrayRef> {
    let maps = call.array(0)?;
    let places = key_places(maps.as_map(), call.raw(1)?)?;
    booleans(call.rows, |row| {
        maps.is_valid(row).then(|| places.is_valid(row))
    })
}

/// The entry that has each row's key.
fn key_places(map: &MapArray, (keys, is_constant): (&ArrayRef, bool)) -> Result<UInt32Array> {
    let known = float::equality_keys(map.keys(), 0)?;
    let wanted = float::equality_keys(keys, known.len())?;
    let compare = make_comparator(&known, &wanted, SortOptions::default())?;
    let places: UInt32Array = (0..map.len())
        .map(|row| {
            let key = if is_constant { 0 } else { row };
            if map.is_null(row) || keys.is_null(key) {
                return None;
            }
            let range = element_range(map.offsets(), row);
            // A later entry of the same key is the one that counts.
            let found = range
                .rev()
                .find(|place| compare(*place, key) == Ordering::Equal);
            found.map(|place| place as u32)
        })
        .collect();
    Ok(places)
}

fn cardinality(call: &Call) -> Result<ArrayRef> {
    let collection = call.array(0)?;
    let offsets = match collection.data_type() {
        DataType::List(_) => collection.as_list::<i32>().offsets(),
        DataType::Map(..) => collection.as_map().offsets(),
        _ => return Ok(new_null_array(&call.returns, call.rows)),
    };
    let length = |row: usize| offsets[row + 1] - offsets[row];
    numbers::<Int32Type>(call.rows, |row| {
        collection.is_valid(row).then(|| length(row))
    })
}

/// The only element; NULL of an empty array.
fn element(call: &Call) -> Result<ArrayRef> {
    let collection = call.array(0)?;
    let Some(list) = collection.as_list_opt::<i32>() else {
        return Ok(new_null_array(&call.returns, call.rows));
    };
    let mut places = Vec::with_capacity(call.rows);
    for row in 0..call.rows {
        let length = if list.is_null(row) {
            0
        } else {
            list.value_length(row)
        };
        if length > 1 {
            return exec_err!(
                "a scalar subquery or the argument of ELEMENT returned {length} values; at most \
                 one is allowed"
            );
        }
        places.push((length == 1).then(|| list.value_offsets()[row] as u32));
    }
    Ok(take(list.values(), &UInt32Array::from(places), None)?)
}

fn map_parts(argument: &Argument) -> Result<(LogicalField, LogicalField)> {
    match &argument.logical_type {
        T::Map(key, value) => Ok((key.as_ref().clone(), value.as_ref().clone())),
        T::Multiset(key) => Ok((key.as_ref().clone(), LogicalField::nullable(T::Int))),
        other => plan_err!("{other} is not a MAP"),
    }
}

fn keys_type(arguments: &[Argument]) -> Result<LogicalType> {
    Ok(T::Array(Box::new(map_parts(&arguments[0])?.0)))
}

fn values_type(arguments: &[Argument]) -> Result<LogicalType> {
    Ok(T::Array(Box::new(map_parts(&arguments[0])?.1)))
}

fn entries_type(arguments: &[Argument]) -> Result<LogicalType> {
    let (key, value) = map_parts(&arguments[0])?;
    Ok(T::Array(nullable(T::Row(vec![
        ("key".to_owned(), key),
        ("value".to_owned(), value),
    ]))))
}

fn list_of(call: &Call, map: &MapArray, values: ArrayRef) -> Result<ArrayRef> {
    let item = call.result_item()?;
    let values = if values.data_type() == item.data_type() {
        values
    } else {
        arrow::compute::cast(&values, item.data_type())?
    };
    list_array(item, map.offsets().clone(), values, map.nulls().cloned())
}

fn part(call: &Call, column: usize) -> Result<ArrayRef> {
    let array = call.array(0)?;
    let map = array.as_map();
    list_of(call, map, Arc::clone(map.entries().column(column)))
}

fn entries(call: &Call) -> Result<ArrayRef> {
    let array = call.array(0)?;
    let map = array.as_map();
    let fields: Fields = match call.result_item()?.data_type() {
        DataType::Struct(fields) => fields.clone(),
        other => return internal_err!("{other} is not a ROW"),
    };
    let rows = StructArray::try_new(fields, map.entries().columns().to_vec(), None)?;
    list_of(call, map, Arc::new(rows))
}

fn from_arrays_type(arguments: &[Argument]) -> Result<LogicalType> {
    match (&arguments[0].logical_type, &arguments[1].logical_type) {
        (T::Array(key), T::Array(value)) => Ok(T::Map(
            Box::new(LogicalField::not_null(key.logical_type.clone())),
            value.clone(),
        )),
        (key, value) => plan_err!("MAP_FROM_ARRAYS takes two arrays, not {key} and {value}"),
    }
}

fn from_arrays(call: &Call) -> Result<ArrayRef> {
    let (keys, values) = (call.array(0)?, call.array(1)?);
    let (keys, values) = (keys.as_list::<i32>(), values.as_list::<i32>());
    let mut offsets = vec![0i32];
    let (mut key_places, mut value_places) = (Vec::new(), Vec::new());
    for row in 0..call.rows {
        if keys.is_valid(row) && values.is_valid(row) {
            let length = keys.value_length(row);
            if length != values.value_length(row) {
                return exec_err!("MAP_FROM_ARRAYS takes arrays of the same size");
            }
            let (key, value) = (keys.value_offsets()[row], values.value_offsets()[row]);
            key_places.extend((key..key + length).map(|place| place as u32));
            value_places.extend((value..value + length).map(|place| place as u32));
        }
        offsets.push(key_places.len() as i32);
    }
    let nulls = NullBuffer::union(keys.nulls(), values.nulls());
    let keys = take(keys.values(), &UInt32Array::from(key_places), None)?;
    let values = take(values.values(), &UInt32Array::from(value_places), None)?;
    let offsets = OffsetBuffer::new(ScalarBuffer::from(offsets));
    map_array(&call.returns, offsets, keys, values, nulls)
}

fn from_entries_type(arguments: &[Argument]) -> Result<LogicalType> {
    let given = &arguments[0].logical_type;
    if let T::Array(entry) = given
        && let T::Row(fields) = &entry.logical_type
        && let [(_, key), (_, value)] = fields.as_slice()
    {
        let key = LogicalField::not_null(key.logical_type.clone());
        return Ok(T::Map(Box::new(key), Box::new(value.clone())));
    }
    plan_err!("MAP_FROM_ENTRIES takes an array of rows with a key and a value, not {given}")
}

/// Of one key the last entry counts. NULL if an entry is.
fn from_entries(call: &Call) -> Result<ArrayRef> {
    let lists = call.array(0)?;
    let lists = lists.as_list::<i32>();
    let entries = lists.values().as_struct();
    let keys = float::equality_keys(entries.column(0), 0)?;
    let converter = RowConverter::new(vec![SortField::new(keys.data_type().clone())])?;
    let comparable = converter.convert_columns(&[keys])?;
    let mut seen = Distinct::new();
    let chosen = Chosen::new(call.rows, |row, places| {
        let range = element_range(lists.offsets(), row);
        let is_whole = lists.is_valid(row) && range.clone().all(|place| entries.is_valid(place));
        is_whole.then_some(())?;
        seen.clear();
        let start = places.len();
        for place in range {
            match seen.insert(comparable.row(place)) {
                Some(first) => places[start + first] = place as u32,
                None => places.push(place as u32),
            }
        }
        Some(())
    });
    let keys = take(entries.column(0), &chosen.places, None)?;
    let values = take(entries.column(1), &chosen.places, None)?;
    map_array(&call.returns, chosen.offsets, keys, values, chosen.nulls)
}

/// The entries of all maps; of one key the last map's.
fn map_union(call: &Call) -> Result<ArrayRef> {
    let arrays = call.each(0, Call::array)?;
    let maps: Option<Vec<_>> = arrays.iter().map(|array| array.as_map_opt()).collect();
    let Some(maps) = maps else {
        return Ok(new_null_array(&call.returns, call.rows));
    };
    let keys: Vec<&dyn Array> = maps.iter().map(|map| map.keys().as_ref()).collect();
    let values: Vec<&dyn Array> = maps.iter().map(|map| map.values().as_ref()).collect();
    let (keys, values) = (concat(&keys)?, concat(&values)?);
    let converter = RowConverter::new(vec![SortField::new(keys.data_type().clone())])?;
    let comparable = converter.convert_columns(&[Arc::clone(&keys)])?;
    let mut seen = Distinct::new();
    let chosen = Chosen::new(call.rows, |row, places| {
        seen.clear();
        let (start, mut base) = (places.len(), 0);
        for map in &maps {
            map.is_valid(row).then_some(())?;
            let range = element_range(map.offsets(), row);
            for place in range.map(|place| base + place) {
                match seen.insert(comparable.row(place)) {
                    Some(first) => places[start + first] = place as u32,
                    None => places.push(place as u32),
                }
            }
            base += map.keys().len();
        }
        Some(())
    });
    let keys = take(&keys, &chosen.places, None)?;
    let values = take(&values, &chosen.places, None)?;
    map_array(&call.returns, chosen.offsets, keys, values, chosen.nulls)
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::coerce::types::STRING;
    use crate::testing::*;

    #[test]
    fn collections() {
        check(vec![
            ("ARRAY", args![1, 2i64], "[1, 2]"),
            ("ARRAY", args!["a", null(STRING)], "[a, NULL]"),
            ("MAP", args!["a", 1, "b", 2], "{a=1, b=2}"),
            ("MAP", args!["a"], "ERROR"),
            ("ROW", args![1, "a"], "(1, a)"),
            ("ITEM", args![ints(&["1", "2"]), 2], "2"),
            ("ITEM", args![ints(&["1", "2"]), 3], "NULL"),
            ("ITEM", args![ints(&["1", "2"]), fixed(0)], "ERROR"),
            ("CARDINALITY", args![ints(&["1", "2"])], "2"),
            (
                "CARDINALITY",
                args![null(T::Array(Box::new(
                    weir_dataflow::types::LogicalField::nullable(T::Int)
                )))],
                "NULL",
            ),
            ("ELEMENT", args![ints(&["7"])], "7"),
            ("ELEMENT", args![ints(&["7", "8"])], "ERROR"),
            (
                "MAP_FROM_ARRAYS",
                args![texts(&["a", "b"]), ints(&["1", "2"])],
                "{a=1, b=2}",
            ),
        ]);
    }

    #[test]
    fn maps() {
        use datafusion_expr::Expr;
        let args = args!["a", 1, "b", 2];
        let of = |name: &str, more: Vec<Expr>| {
            let map = crate::functions::lookup("MAP").unwrap();
            let map = map.call((0..4).map(|index| operand(&args, index, true)).collect());
            let mut all = vec![map];
            all.extend(more);
            run(crate::functions::lookup(name).unwrap().call(all), &args)
                .unwrap()
                .0
        };
        assert_eq!(of("MAP_KEYS", vec![]), "[a, b]");
        assert_eq!(of("MAP_VALUES", vec![]), "[1, 2]");
        assert_eq!(of("MAP_ENTRIES", vec![]), "[(a, 1), (b, 2)]");
        assert_eq!(of("CARDINALITY", vec![]), "2");
        let more = crate::functions::lookup("MAP").unwrap();
        let more = more.call(vec![datafusion_expr::lit("b"), operand(&args, 1, true)]);
        assert_eq!(of("MAP_UNION", vec![more]), "{a=1, b=1}");
        assert_eq!(of("ITEM", vec![operand(&args, 2, true)]), "2");
        assert_eq!(of("ITEM", vec![datafusion_expr::lit("z")]), "NULL");
    }
}
