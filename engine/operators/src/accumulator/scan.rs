//! Running results: rows go into their slots one after the other, and behind each the slot's partial result is taken.

use std::cmp::Ordering;

use arrow::array::{Array, ArrayRef, UInt32Array};
use arrow::compute::{concat, take};
use arrow::datatypes::DataType;
use weir_dataflow::Result;
use weir_dataflow::agg::PrimitiveKind;

use super::column::{Column, Weights, mismatch};
use super::values::{Values, bytes_at, float_order, from_ints};

impl Column {
    /// As [`Column::update`]; gives the partial result of each row's slot behind that row.
    pub fn scan(
        &mut self,
        slots: &[u32],
        weights: Weights<'_>,
        argument: Option<&ArrayRef>,
    ) -> Result<ArrayRef> {
        let weight = |row: usize| weights.map_or(1, |weights| weights[row]);
        let rows = || slots.iter().map(|slot| *slot as usize).enumerate();
        match self {
            Self::Count(counts) => {
                let running = rows().map(|(row, slot)| {
                    counts[slot] += i64::from(weight(row));
                    counts[slot]
                });
                return from_ints(running.collect(), None, &DataType::Int64);
            }
            Self::Sum(sums) => {
                return sums.scan(slots, weights, &Values::of(argument.ok_or_else(mismatch)?)?);
            }
            Self::Pick(pick) if !pick.data_type.is_nested() => {
                let (rule, argument) = (pick.rule, argument.ok_or_else(mismatch)?);
                if *argument.data_type() == pick.data_type {
                    let values = concat(&[argument, &self.gather(slots)?])?;
                    self.update(slots, weights, Some(argument))?;
                    return scan_picks(rule, slots, weights, &values);
                }
            }
            _ => {}
        }
        self.scan_each(slots, weights, argument)
    }

    /// What keeps values: runs of rows of different slots are taken together.
    fn scan_each(
        &mut self,
        slots: &[u32],
        weights: Weights<'_>,
        argument: Option<&ArrayRef>,
    ) -> Result<ArrayRef> {
        let argument = argument.ok_or_else(mismatch)?;
        let mut last_runs = ahash::AHashMap::new();
        let mut parts: Vec<ArrayRef> = Vec::new();
        let (mut start, mut run) = (0, 0);
        while start < slots.len() {
            let mut end = start;
            while end < slots.len() && last_runs.insert(slots[end], run) != Some(run) {
                end += 1;
            }
            let part = argument.slice(start, end - start);
            let weights = weights.map(|weights| &weights[start..end]);
            self.update(&slots[start..end], weights, Some(&part))?;
            parts.push(self.gather(&slots[start..end])?);
            (start, run) = (end, run + 1);
        }
        let parts: Vec<&dyn Array> = parts.iter().map(|part| part.as_ref()).collect();
        if parts.is_empty() {
            return self.gather(&[]);
        }
        Ok(concat(&parts)?)
    }
}

/// The value picked after each row. `values` has those of the rows, and then for each row that of its slot before the batch.
fn scan_picks(
    rule: PrimitiveKind,
    slots: &[u32],
    weights: Weights<'_>,
    values: &ArrayRef,
) -> Result<ArrayRef> {
    let (typed, mut best) = (Values::of(values)?, ahash::AHashMap::new());
    let order = |new: usize, old: usize| match &typed {
        Values::Int(values) => values[new].cmp(&values[old]),
        Values::Float(values) => float_order(values[new]).cmp(&float_order(values[old])),
        Values::Wide(values) => values[new].cmp(&values[old]),
        Values::Bytes { offsets, bytes } => {
            bytes_at(offsets, bytes, new).cmp(bytes_at(offsets, bytes, old))
        }
    };
    let picks = slots.iter().enumerate().map(|(row, slot)| {
        let best = best.entry(*slot).or_insert(slots.len() + row);
        let wins = match rule {
            PrimitiveKind::Min => order(row, *best) == Ordering::Less,
            PrimitiveKind::Max => order(row, *best) == Ordering::Greater,
            rule => rule == PrimitiveKind::Last,
        };
        if weights.is_none_or(|weights| weights[row] != 0) && (wins || values.is_null(*best)) {
            *best = row;
        }
        *best as u32
    });
    Ok(take(values, &UInt32Array::from_iter_values(picks), None)?)
}
