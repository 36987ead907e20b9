//! Removes duplicate keys from decoded maps. JSON, Avro and Parquet can all repeat a key, but a SQL `MAP` cannot.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, AsArray, MapArray, StructArray, UInt32Array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::take;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};

/// Up to this many keys, comparing all pairs is faster than hashing.
const FEW_KEYS: usize = 16;

/// A repeated key keeps its first position and takes its last value.
pub(super) fn without_duplicate_keys(maps: MapArray) -> Result<MapArray, ArrowError> {
    let (keys, offsets) = (maps.keys(), maps.offsets());
    let kept = match keys.as_string_opt::<i32>() {
        Some(texts) => kept_entries(offsets, |entry| texts.value(entry).as_bytes()),
        None => {
            let converter = RowConverter::new(vec![SortField::new(keys.data_type().clone())])?;
            let rows = converter.convert_columns(&[Arc::clone(keys)])?;
            kept_entries(offsets, |entry| rows.row(entry).data())
        }
    };
    let (Some((kept, lengths)), DataType::Map(field, sorted)) = (kept, maps.data_type()) else {
        return Ok(maps);
    };
    let entries = take(maps.entries(), &UInt32Array::from(kept), None)?;
    let entries: StructArray = entries.as_struct().clone();
    let (offsets, nulls) = (OffsetBuffer::from_lengths(lengths), maps.nulls().cloned());
    MapArray::try_new(Arc::clone(field), offsets, entries, nulls, *sorted)
}

/// The entries to keep and their number in each map, or `None` if no key is repeated.
fn kept_entries<'a>(
    offsets: &OffsetBuffer<i32>,
    key: impl Fn(usize) -> &'a [u8],
) -> Option<(Vec<u32>, Vec<usize>)> {
    let (mut kept, mut lengths) = (Vec::<u32>::new(), Vec::with_capacity(offsets.len()));
    let mut places = HashMap::new();
    let mut is_repeated = false;
    for bounds in offsets.windows(2) {
        let (entries, first) = (bounds[0] as usize..bounds[1] as usize, kept.len());
        let is_small = entries.len() <= FEW_KEYS;
        places.clear();
        for entry in entries {
            let (name, end) = (key(entry), kept.len());
            let place = match is_small {
                true => (first..end)
                    .find(|place| key(kept[*place] as usize) == name)
                    .unwrap_or(end),
                false => *places.entry(name).or_insert(end),
            };
            match kept.get_mut(place) {
                Some(earlier) => (*earlier, is_repeated) = (entry as u32, true),
                None => kept.push(entry as u32),
            }
        }
        lengths.push(kept.len() - first);
    }
    is_repeated.then_some((kept, lengths))
}
